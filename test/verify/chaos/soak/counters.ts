/** A chaos run with clock jumps, during which all counters cross a boundary. */
import { deepEqual, equal, ok } from "node:assert/strict";
import type { Nemesis } from "../nemesis.ts";
import { ChaosRun } from "../run.ts";
import { age, backupsOf, OLD_KEY, restoreLatest } from "./aging.ts";
import { DAY_MS, setClock, type SoakOptions, withSoakCluster, YEAR_MS } from "./soak-cluster.ts";

const FAULTS = ["kill the leader", "kill all", "isolate the leader"];
/** The last jump passes 2038 and 2106, where Unix seconds outgrow 31 and 32 bits. */
const JUMPS_MS = [-10 * YEAR_MS, -DAY_MS, DAY_MS, 100 * YEAR_MS];

const clockJumps: Nemesis = {
  name: "clock jumps",
  track: "node",
  missing: null,
  inject: (context) =>
    context.withNodes(2, "leader", async (nodes) => {
      for (const node of nodes) await node.waitUntilResponsive();
      for (const aheadMs of [...context.shuffled(JUMPS_MS), 0]) {
        for (const node of nodes) await setClock(node, aheadMs);
        await context.hold(500, 1_500);
      }
    }),
};

export function crossBoundary(boundary: number, options: SoakOptions): Promise<void> {
  const { backups, log } = options;
  const prepare = (soak) => age(soak, { boundary, backups });
  return withSoakCluster({ partitionable: true, prepare }, async (soak, client) => {
    let revision = 0;
    for (const version of [boundary - 1, boundary, boundary + 1]) {
      ({ revision } = await client.put(OLD_KEY, "new", { ifVersion: version - 1 }));
    }
    ok(revision < boundary, "the revision has crossed the boundary before the faults");
    await client.compact(revision);

    const faults = { only: FAULTS, extra: [clockJumps] };
    const report = await new ChaosRun(soak, { ...options, ...faults, nodes: 3, revision }).run();
    deepEqual(report.problems, []);

    for (const node of soak.nodes) node.start();
    await soak.cluster.ready();
    const lease = await client.leases.grant(DAY_MS);
    const last = await client.put(OLD_KEY, "last", { ifVersion: boundary + 1 });
    const restored = await restoreLatest(soak, { revision: last.revision });
    // A kill can interrupt a prune, which then waits for the next backup.
    ok(backupsOf(soak).length >= backups, "too many backups are pruned");
    equal(restored.get(OLD_KEY)?.version, boundary + 2);
    const counters = {
      term: report.standing.term,
      index: report.standing.log.applied,
      revision: report.standing.revision,
      "lease ID": lease.id,
      commands: restored.commands,
      "cluster time": restored.time,
    };
    for (const [name, value] of Object.entries(counters)) {
      ok(value >= boundary, `${name}: ${value} has not reached ${boundary}`);
    }
    log(`${report.operations.ok} operations under ${JSON.stringify(report.strikes)}`);
    log(`reached ${JSON.stringify(counters)}`);
  });
}
