/** The lag that a restarted member reports before it has found the end of the archive. */
import { expect, test } from "vitest";
import { BacklogRun } from "../verify/sim/archive-backlog.ts";
import { coreOf, leaderOf } from "../verify/sim/sim-node.ts";

const INTERVAL_MS = 200;
const HISTORY_MS = 8_000;

async function archiveHistory(snapshotEntries = 50) {
  const run = new BacklogRun("lag", { snapshotEntries, segmentBytesMax: 1_000_000 });
  await run.begin(40_000, false);
  await run.pass(HISTORY_MS);
  run.isWriting = false;
  await run.pass(1_000);
  return run;
}

/** Resolves to the lags that the nodes report in their first second. */
async function restart(run: BacklogRun, nodes): Promise<(number | null)[]> {
  const lags = [];
  for (const node of nodes) node.stop("kill");
  for (const node of nodes) node.start();
  for (const end = run.events.now + 1_000; run.events.now < end; await run.runFor(1))
    lags.push(...nodes.map(({ id }) => run.archivers.get(id).lagMs));
  expect(lags.at(-1)).not.toBeNull();
  return lags;
}

test.for([50, 10_000])("a kill causes no peak (snapshots every %i entries)", async (entries) => {
  const run = await archiveHistory(entries);
  for (const node of run.nodes)
    expect(Math.max(...(await restart(run, [node])))).toBeLessThan(1_000);
});

test.for(["down", "hanging"])(
  "archived writes do not count in a rolling restart while the location is %s",
  async (fault) => {
    const run = await archiveHistory();
    const failedAt = run.events.now;
    run.messages.length = 0;
    run.failAll(fault);
    for (const node of run.nodes) {
      const lags = await restart(run, [node]);
      expect(Math.max(...lags)).toBeLessThan(run.events.now - failedAt + INTERVAL_MS);
    }
    expect(run.messages.filter((line) => !line.includes("the target is down"))).toEqual([]);
  },
);

test("unarchived writes count in a rolling restart while the location is down", async () => {
  const run = await archiveHistory();
  run.failAll("down");
  run.isWriting = true;
  await run.pass(4_000);
  for (const node of run.nodes) {
    const lags = await restart(run, [node]);
    expect(Math.abs(lags.at(-1) - run.trueLagMs)).toBeLessThan(INTERVAL_MS);
  }
});

test("a member that catches up reports no lag that is too low", async () => {
  const run = await archiveHistory(10_000);
  const node = run.nodes.find((each) => each !== leaderOf(run.nodes));
  node.stop("kill");
  run.failAll("full");
  run.isWriting = true;
  await run.pass(8_000);
  node.start();
  const errors = [];
  for (const end = run.events.now + 1_000; run.events.now < end; await run.runFor(1)) {
    const { lagMs } = run.archivers.get(node.id);
    // The alert ignores a node without a leader, which cannot know of the writes that it lacks.
    const hasLeader = node.isUp && coreOf(node).leader !== null;
    if (hasLeader && lagMs !== null) errors.push(lagMs - run.trueLagMs);
  }
  expect(errors.length).toBeGreaterThan(0);
  expect(Math.min(...errors)).toBeGreaterThan(-INTERVAL_MS);
});

test("if no member knows the end of the archive, each says that its lag is a bound", async () => {
  const run = await archiveHistory();
  run.failAll("down");
  expect((await restart(run, run.nodes)).at(-1)).toBeGreaterThan(HISTORY_MS);
  expect(run.lines.filter((line) => line.includes("upper bound"))).toHaveLength(3);
});
