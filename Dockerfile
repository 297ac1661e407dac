# An image of etcd, from which the target etcd copies etcdctl and etcdutl. The default has neither.
ARG ETCD_IMAGE=base

# The build bundles the dependencies, so the final image needs no node_modules.
FROM node:26-bookworm-slim AS build
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY README.md LICENSE ./
COPY dev dev
COPY docs/openapi.json docs/
COPY src src
RUN node dev/build/main.ts && chmod +x dist/quorate.js

FROM node:26-bookworm-slim AS base
# Without QUORATE_CLIENT_URL, a node advertises its client port on DEFAULT_CLIENT_HOST.
ENV NODE_ENV=production \
    QUORATE_DATA_DIR=/data \
    QUORATE_CLIENT_LISTEN=0.0.0.0:4001 \
    DEFAULT_CLIENT_HOST=127.0.0.1
COPY --from=build /app/dist /opt/quorate
COPY deploy/docker/healthy.sh /opt/quorate/
# Platforms that choose the user id at random run it in the root group.
RUN ln -s /opt/quorate/quorate.js /usr/local/bin/quorate \
    && ln -s /opt/quorate/quorate.js /usr/local/bin/etcd \
    && install -d -o node -g root -m 0770 /data

FROM ${ETCD_IMAGE} AS etcd-image

# The image of etcd 3.4 has no etcdutl, and some images have several versions of each program.
FROM base AS etcd-tools
ARG ETCD_IMAGE
COPY --from=etcd-image /usr/local/bin/etcd* /tools/
RUN find /tools -mindepth 1 ! -name etcdctl ! -name etcdutl -delete \
    && if [ "$ETCD_IMAGE" != base ] && [ ! -x /tools/etcdctl ]; then \
         echo "$ETCD_IMAGE has no /usr/local/bin/etcdctl" >&2; exit 1; \
       fi

# `docker build --target etcd` makes an image to use in place of etcd's. Like that one it runs as
# root, as installers such as kubeadm mount files that only root can read.
FROM base AS etcd
COPY --from=etcd-tools /tools/ /usr/local/bin/
ENV QUORATE_DATA_DIR= QUORATE_CLIENT_LISTEN=
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
ENTRYPOINT []
CMD ["/usr/local/bin/etcd"]

FROM base
# The user node. Kubernetes can verify runAsNonRoot only for a number.
USER 1000
VOLUME /data
EXPOSE 4001 5001
HEALTHCHECK --interval=10s --timeout=30s --start-period=30s CMD ["/opt/quorate/healthy.sh"]
ENTRYPOINT ["quorate"]
CMD ["serve"]
