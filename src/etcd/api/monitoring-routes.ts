/** etcd's HTTP monitoring routes. The HTTP API itself serves `/livez` and `/readyz`. */
import { constants, gzipSync } from "node:zlib";
import type { FastifyInstance, RouteShorthandOptions } from "fastify";
import { KEEP_ALIVE_HINT, weightOf } from "../../net/listener/http-message.ts";
import type { Gate } from "../../service/gate.ts";
import { PROBE_CHECKS } from "../../service/health.ts";

export interface MonitoringRoutesOptions {
  readonly gate: Gate;
  /** Renders the metrics in the Prometheus text format. */
  readonly metrics: () => Promise<Uint8Array>;
}

const KEPT_ALIVE: RouteShorthandOptions = {
  onRequest(_request, { raw }, done) {
    if (raw.shouldKeepAlive) raw.setHeader("keep-alive", KEEP_ALIVE_HINT);
    done();
  },
};

export function addMonitoringRoutes(
  app: FastifyInstance,
  { gate, metrics }: MonitoringRoutesOptions,
): void {
  // Scrapes that share a text also share its compression.
  const compressed = new WeakMap<Uint8Array, Uint8Array>();
  app.get("/metrics", KEPT_ALIVE, async ({ headers }, reply) => {
    const text = await metrics();
    reply.type("text/plain; version=0.0.4").header("vary", "Origin, Accept-Encoding");
    if (!weightOf("gzip", headers["accept-encoding"])) return reply.send(text);
    const body = compressed.get(text) ?? gzipSync(text, { level: constants.Z_BEST_SPEED });
    compressed.set(text, body);
    return reply.header("content-encoding", "gzip").send(body);
  });
  app.get("/health", KEPT_ALIVE, async ({ url }, reply) => {
    const { status, body } = await gate.health.etcdHealth(url);
    return reply.code(status).type("application/json").send(body);
  });
  for (const probe of ["livez", "readyz"] as const) {
    for (const only of PROBE_CHECKS[probe]) {
      app.get(`/${probe}/${only}`, KEPT_ALIVE, async ({ url }, reply) => {
        const { status, body } = await gate.health.etcdProbe(probe, url, only);
        return reply.code(status).type("text/plain; charset=utf-8").send(body);
      });
    }
  }
}
