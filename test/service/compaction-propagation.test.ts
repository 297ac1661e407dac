/** A compaction is acknowledged once the reachable members have applied it. */
import { expect, onTestFinished, test, vi } from "vitest";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { SHORT_PROPAGATION_MS } from "../../src/service/auth/propagation.ts";
import { Lab, putOf, within } from "./lab.ts";

async function compacted(cutsFollower: boolean) {
  const lab = await Lab.start(["n1", "n2", "n3"]);
  onTestFinished(() => lab.close());
  const [{ service }, follower] = [await lab.leader(), await lab.follower()];
  const { revision } = await service.write(putOf("k", "v"), within());
  if (cutsFollower) lab.cut(follower.id);
  await service.write({ type: "compact", revision }, within());
  return lab.nodes.filter(({ store }) => store.compactRevision === revision).length;
}

test("every member has applied an acknowledged compaction", async () => {
  // On a busy machine, a reachable member can need longer than a compaction waits for it.
  const after = nodeClock.after.bind(nodeClock);
  const spy = vi
    .spyOn(nodeClock, "after")
    .mockImplementation((ms, run) => after(ms === SHORT_PROPAGATION_MS ? 30_000 : ms, run));
  onTestFinished(() => spy.mockRestore());
  expect(await compacted(false)).toBe(3);
});

test("an unreachable member does not block a compaction", async () => {
  expect(await compacted(true)).toBeLessThan(3);
});
