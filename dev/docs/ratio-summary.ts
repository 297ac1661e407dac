/** Selects the rows of the README's plot. */
import type { Ratio } from "./ratios.ts";

/** Common loads, and the areas in which etcd is ahead. */
export const SUMMARY_ROWS: readonly string[] = [
  "HTTP: POST, 64 clients",
  "HTTP: GET, 64 clients",
  "Put, 1 client",
  "Put, 64 clients",
  "Follower: range, 64 clients",
  "Kubernetes: updates",
  "Light, new nodes: put",
  "Light, warm nodes: put",
  "Watch delay, 20 writes a second, median",
  "Failover, equal timeouts",
  "Idle CPU, share of a core",
  "Kubernetes: restart",
  "Million keys: memory",
  "Million keys: 2,000 puts a second, longest",
  "Million keys: 2,000 puts a second, written",
];

/** Leaves out CPU ratios, and rows that have no result. */
export function summaryOf(ratios: readonly Ratio[]): readonly Ratio[] {
  return SUMMARY_ROWS.flatMap((row) =>
    ratios.filter(({ name, kind }) => name === row && kind !== "cpu"),
  );
}
