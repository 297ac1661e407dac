/** Three members with links of their own to the location, on the simulated clock. */
import { expect, test } from "vitest";
import { sized } from "../support/sized.ts";
import { LinksRun } from "../verify/sim/archive-links.ts";
import { leaderOf } from "../verify/sim/sim-node.ts";

const LAG_INTERVALS_MAX = 7;

/** Members are in the order of their ranks, and speeds are multiples of the write rate. */
async function start() {
  const run = new LinksRun("unequal");
  await run.begin(60_000, false);
  const leader = leaderOf(run.nodes);
  const ranked = [...run.nodes.filter((node) => node !== leader), leader];
  const setSpeeds = (speeds: number[]) =>
    run.setSpeeds(run.nodes.map((node) => speeds[ranked.indexOf(node)]));
  /** Resolves to the highest lag, in intervals. */
  const pass = async (intervals: number): Promise<number> => {
    const { partMs } = run.settings;
    let lagMs = 0;
    for (let left = intervals; left > 0; left--) {
      await run.pass(partMs);
      lagMs = Math.max(lagMs, run.trueLagMs);
    }
    return lagMs / partMs;
  };
  return { run, ranked, setSpeeds, pass };
}

test.for([
  ["the first member is", [0.5, 50, 50]],
  ["both followers are", [0.5, 0.3, 50]],
  ["all but the second member are", [0.3, 50, 0.3]],
])("the archive stays current if %s slower than the writes", async ([, speeds]) => {
  const { run, setSpeeds, pass } = await start();
  setSpeeds(speeds);
  expect(await pass(30)).toBeLessThan(LAG_INTERVALS_MAX);
  await run.checkRestore(run.archivedRevision);
});

test("a slow member does not take the archive back after its restart", async () => {
  const { ranked, setSpeeds, pass } = await start();
  setSpeeds([0.5, 50, 50]);
  await pass(10);
  ranked[0].stop("kill");
  ranked[0].start();
  expect(await pass(20)).toBeLessThan(LAG_INTERVALS_MAX);
});

test("a fast member replaces an upload that hangs after slow ones", async () => {
  const { setSpeeds, pass } = await start();
  setSpeeds([0.3, 0.3, 0.3]);
  await pass(20);
  setSpeeds([0, 0, 50]);
  await pass(15);
  expect(await pass(5)).toBeLessThan(LAG_INTERVALS_MAX);
});

test("a fast member takes over soon after its own link has stopped hanging", async () => {
  const { setSpeeds, pass } = await start();
  setSpeeds([0.1, 0.1, 0]);
  await pass(20);
  setSpeeds([0.1, 0.1, 50]);
  await pass(12);
  expect(await pass(5)).toBeLessThan(LAG_INTERVALS_MAX);
});

test("a fast member takes over a backlog that a slow one would drain", async () => {
  const { run, setSpeeds, pass } = await start();
  run.failAll("down");
  await pass(20);
  run.isWriting = false;
  setSpeeds([1.1, 50, 50]);
  run.location.faults.delete(run.nodes.find((node) => node !== leaderOf(run.nodes)).id);
  await pass(1);
  run.location.faults.clear();
  await pass(LAG_INTERVALS_MAX);
  expect(run.trueLagMs).toBe(0);
});

test("members that share a link slower than the writes repeat few bytes", async () => {
  const { run, pass } = await start();
  run.location.bytesPerMs = 11;
  await pass(20);
  const [uploaded, archived] = [run.location.uploadedBytes, run.archivedRevision];
  await pass(80);
  const archivedBytes = (run.archivedRevision - archived) * 1_000;
  expect((run.location.uploadedBytes - uploaded) / archivedBytes).toBeLessThan(1.5);
});

test.for(Array.from({ length: sized(1, 30) }, (_, at) => String(at + 1)))(
  "the archive follows the best of changing links (seed %s)",
  async (seed) => {
    await expect(new LinksRun(seed).run()).resolves.toBeUndefined();
  },
);
