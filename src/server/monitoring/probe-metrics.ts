/** The results of health probes, under etcd's names. */
import type { CheckCount, Health } from "../../service/health.ts";
import { counter, gauge, type MetricTable } from "./registry.ts";

function healthOf({ counts }: Health): CheckCount | undefined {
  return counts.find(({ type }) => type === "health");
}

function checksOf({ counts }: Health): readonly CheckCount[] {
  return counts.filter(({ type }) => type !== "health");
}

export const PROBE_METRICS: MetricTable<Health> = {
  etcd_server_health_success: counter(
    "Successful requests to /health.",
    (health) => healthOf(health)?.successes ?? 0,
  ),
  etcd_server_health_failures: counter(
    "Failed requests to /health.",
    (health) => healthOf(health)?.failures ?? 0,
  ),
  etcd_server_healthcheck: gauge("The last result of each check.", (health) =>
    checksOf(health).map(({ type, name, isOk }) => ({
      labels: { type, name },
      value: Number(isOk),
    })),
  ),
  etcd_server_healthchecks_total: counter("The results of each check.", (health) =>
    checksOf(health).flatMap(({ type, name, successes, failures }) => [
      { labels: { type, name, status: "success" }, value: successes },
      { labels: { type, name, status: "error" }, value: failures },
    ]),
  ),
};
