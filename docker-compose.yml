# Three nodes, published only on 127.0.0.1, ports 4001 to 4003. To use other ports, run
# make up CLIENT_PORT=6001.

x-node: &node
  # Without `image`, each service gets its own tag, which is never pulled. Parallel builds of one
  # tag can fail.
  build: .
  restart: unless-stopped
  stop_grace_period: 15s
  # As process 1, Node.js would miss a stop in its first milliseconds.
  init: true
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "5" }

x-environment: &environment
  # Only this machine can reach the ports. For production, see docs/SECURITY.md.
  QUORATE_INSECURE: "true"
  QUORATE_LOG_FORMAT: ${QUORATE_LOG_FORMAT:-pretty}
  QUORATE_PEER_LISTEN: 0.0.0.0:5001
  QUORATE_INITIAL_CLUSTER: n1=http://n1:5001,n2=http://n2:5001,n3=http://n3:5001

services:
  n1:
    <<: *node
    environment:
      <<: *environment
      QUORATE_NAME: n1
      QUORATE_CLIENT_URL: http://127.0.0.1:${CLIENT_PORT:-4001}
    ports: ["127.0.0.1:${CLIENT_PORT:-4001}:4001"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    environment:
      <<: *environment
      QUORATE_NAME: n2
      QUORATE_CLIENT_URL: http://127.0.0.1:${CLIENT_PORT_2:-4002}
    ports: ["127.0.0.1:${CLIENT_PORT_2:-4002}:4001"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment:
      <<: *environment
      QUORATE_NAME: n3
      QUORATE_CLIENT_URL: http://127.0.0.1:${CLIENT_PORT_3:-4003}
    ports: ["127.0.0.1:${CLIENT_PORT_3:-4003}:4001"]
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
