/** etcd's HTTP monitoring routes. The HTTP API itself serves `/livez` and `/readyz`. */
import type { FastifyInstance } from "fastify";
import type { Gate } from "../../service/gate.ts";
import { PROBE_CHECKS } from "../../service/health.ts";

export interface MonitoringRoutesOptions {
  readonly gate: Gate;
  /** Renders the metrics in the Prometheus text format. */
  readonly metrics: () => Promise<Uint8Array>;
}

export function addMonitoringRoutes(
  app: FastifyInstance,
  { gate, metrics }: MonitoringRoutesOptions,
): void {
  app.get("/metrics", async (_request, reply) => {
    return reply.type("text/plain; version=0.0.4").send(await metrics());
  });
  app.get("/health", async ({ url }, reply) => {
    const { status, body } = await gate.health.etcdHealth(url);
    return reply.code(status).type("application/json").send(body);
  });
  for (const probe of ["livez", "readyz"] as const) {
    for (const only of PROBE_CHECKS[probe]) {
      app.get(`/${probe}/${only}`, async ({ url }, reply) => {
        const { status, body } = await gate.health.etcdProbe(probe, url, only);
        return reply.code(status).type("text/plain; charset=utf-8").send(body);
      });
    }
  }
}
