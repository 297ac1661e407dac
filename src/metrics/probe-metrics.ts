/** The results of health probes, under etcd's names. */
import type { ProbeCounts } from "../service/probe-counts.ts";
import { counter, gauge, type MetricTable } from "./registry.ts";

type Count = ProbeCounts["all"][number];

function healthOf(counts: ProbeCounts): Count | undefined {
  return counts.all.find(({ type }) => type === "health");
}

function checksOf(counts: ProbeCounts): readonly Count[] {
  return counts.all.filter(({ type }) => type !== "health");
}

export const PROBE_METRICS: MetricTable<ProbeCounts> = {
  etcd_server_health_success: counter(
    "Successful requests to /health.",
    (counts) => healthOf(counts)?.successes ?? 0,
  ),
  etcd_server_health_failures: counter(
    "Failed requests to /health.",
    (counts) => healthOf(counts)?.failures ?? 0,
  ),
  etcd_server_healthcheck: gauge("The last result of each check.", (counts) =>
    checksOf(counts).map(({ type, name, isOk }) => ({
      labels: { type, name },
      value: Number(isOk),
    })),
  ),
  etcd_server_healthchecks_total: counter("The results of each check.", (counts) =>
    checksOf(counts).flatMap(({ type, name, successes, failures }) => [
      { labels: { type, name, status: "success" }, value: successes },
      { labels: { type, name, status: "error" }, value: failures },
    ]),
  ),
};
