/**
 * A new cluster has a quota before its first write. The lab runs no rounds of the consistency
 * check, so these tests see a cluster whose leader has not collected any capacities yet.
 */
import { expect, onTestFinished, test } from "vitest";
import type { Quota } from "../../../src/core/kv/commands/command.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { Lab, type LabNode, type LabOptions, putOf, within } from "../lab.ts";

const CAPACITY: Quota = { bytes: 10_000, isDiskLow: false };
/** Four such values fit into the capacity, and five do not. */
const VALUE = "x".repeat(2_000);

async function startCluster(names: readonly string[], options: LabOptions = {}): Promise<Lab> {
  const lab = await Lab.start(names, { capacityOf: () => CAPACITY, ...options });
  onTestFinished(() => lab.close());
  return lab;
}

/** Sends ten puts at once, and resolves to the number of those that succeed. */
async function countAccepted({ service }: LabNode): Promise<number> {
  const puts = Array.from({ length: 10 }, (_, i) =>
    service.write(putOf(`key${i}`, VALUE), within()),
  );
  const outcomes = await Promise.allSettled(puts);
  return outcomes.filter(({ status }) => status === "fulfilled").length;
}

test.each([[["n1"]], [["n1", "n2", "n3"]]])(
  "the quota of the new cluster %j applies to writes that wait for its first leader",
  async (names) => {
    const lab = await startCluster(names);
    expect(await countAccepted(lab.get("n1" as NodeId))).toBe(4);
  },
);

test("early writes do not earn a new cluster the higher quota of an upgraded one", async () => {
  const lab = await startCluster(["n1"]);
  const leader = await lab.leader();
  await countAccepted(leader);
  leader.service.onRound(leader.leaders.now.term, [{ id: leader.id, capacity: CAPACITY }]);
  // This write is applied after any quota that the round has proposed.
  await leader.service.write(putOf("small", "v"), within());
  expect(leader.store.quota).toEqual(CAPACITY);
});

test("the first quota has the leader's settings", async () => {
  const limits = { retention: null, quotaCountsLikeEtcd: true };
  const { store } = await (await startCluster(["n1"], { limits })).leader();
  expect(store.quota).toEqual({ ...CAPACITY, keepsHistory: true, countsLikeEtcd: true });
});

test("the first leader's low disk does not refuse the writes of the whole cluster", async () => {
  const lab = await startCluster(["n1", "n2", "n3"], {
    capacityOf: () => ({ ...CAPACITY, isDiskLow: true }),
  });
  expect((await lab.leader()).store.quota).toEqual(CAPACITY);
});
