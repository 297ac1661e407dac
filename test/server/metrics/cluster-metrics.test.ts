/** The metrics that have a series for each peer. */
import { expect, test } from "vitest";
import { Histogram } from "../../../src/lib/histogram.ts";
import { Metrics } from "../../../src/server/metrics/registry.ts";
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
