/** The metrics that have a series for each peer or cause. */
import { expect, test } from "vitest";
import { Histogram } from "../../../src/lib/histogram.ts";
import { Metrics } from "../../../src/server/monitoring/registry.ts";
import { CLUSTER_METRICS } from "../../../src/server/monitoring/cluster-metrics.ts";

test("a removed member has no series, although the transport still knows it", async () => {
  const stats = { bytes: 1, failures: 0, isConnected: true, roundTrips: new Histogram() };
  const table = Object.entries(CLUSTER_METRICS).filter(([name]) => name.includes("_network_"));
  const metrics = new Metrics();
  metrics.register(Object.fromEntries(table), {
    self: { id: "n1" },
    leaders: { leader: "n1" },
    peers: { members: [{ id: "n2" }] },
    transport: { stats: () => new Map(["n2", "removed"].map((id) => [id, stats])) },
  });
  const text = Buffer.from(await metrics.text()).toString();
  expect(new Set(text.match(/(To|Remote)="\w+"/g))).toEqual(new Set(['To="n2"', 'Remote="n2"']));
});

test("each cause of a handover has a series", async () => {
  const { quorate_leader_handovers_total } = CLUSTER_METRICS;
  const placement = { handovers: { "slow link": 2, "no space in reach": 0 } };
  const metrics = new Metrics();
  metrics.register({ quorate_leader_handovers_total }, { service: { placement } });
  const text = Buffer.from(await metrics.text()).toString();
  expect(text).toContain('quorate_leader_handovers_total{cause="slow_link"} 2');
  expect(text).toContain('quorate_leader_handovers_total{cause="no_space_in_reach"} 0');
});
