/** The results of probes, with etcd's names. */
import type { ProbeCounts } from "../service/probe-counts.ts";
import type { Metrics } from "./registry.ts";

export function addProbeMetrics(metrics: Metrics, counts: ProbeCounts): void {
  const health = () => counts.all.find(({ type }) => type === "health");
  const checks = () => counts.all.filter(({ type }) => type !== "health");
  metrics.counter("etcd_server_health_success", "Successful requests to /health.", () => {
    return health()?.successes ?? 0;
  });
  metrics.counter("etcd_server_health_failures", "Failed requests to /health.", () => {
    return health()?.failures ?? 0;
  });
  metrics.gauge("etcd_server_healthcheck", "The last result of each check.", () => {
    return checks().map(({ type, name, isOk }) => ({
      labels: { type, name },
      value: isOk ? 1 : 0,
    }));
  });
  metrics.counter("etcd_server_healthchecks_total", "The results of each check.", () => {
    return checks().flatMap(({ type, name, successes, failures }) => [
      { labels: { type, name, status: "success" }, value: successes },
      { labels: { type, name, status: "error" }, value: failures },
    ]);
  });
}
