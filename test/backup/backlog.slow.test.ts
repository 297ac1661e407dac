/** Three members whose archive has fallen behind, on the simulated clock. */
import { expect, test, vi } from "vitest";
import { sized } from "../support/sized.ts";
import { BacklogRun, WRITE_BYTES_PER_MS } from "../verify/sim/archive-backlog.ts";
import { leaderOf } from "../verify/sim/sim-node.ts";

const OUTAGE_MS = 6_000;
const INTERVAL_MS = 200;
const OPTIONS = { snapshotEntries: 50, trailingEntries: 20, segmentBytesMax: 100_000 };

async function fallBehind({ fault = "down", isStateSmall = false } = {}) {
  const run = new BacklogRun("backlog", OPTIONS);
  await run.begin(40_000, isStateSmall);
  // The last archived entry is much older than the first that waits.
  await run.runFor(2_000);
  run.location.bytesPerMs = 2 * WRITE_BYTES_PER_MS;
  run.failAll(fault);
  await run.pass(OUTAGE_MS);
  return run;
}

/** Resolves to the bytes that were uploaded for each stored byte. */
async function expectCatchUp(run: BacklogRun, ms = 3 * OUTAGE_MS): Promise<number> {
  const [uploaded, stored] = [run.location.uploadedBytes, run.storedBytes()];
  expect(await run.catchUp(ms)).toBe(true);
  return (run.location.uploadedBytes - uploaded) / (run.storedBytes() - stored);
}

const firstInRank = ({ nodes }: BacklogRun) => nodes.find((node) => node !== leaderOf(nodes));

test.for(["down", "full"])("one member uploads the backlog (location was %s)", async (fault) => {
  const run = await fallBehind({ fault });
  run.location.faults.clear();
  expect(await expectCatchUp(run)).toBeLessThan(1.2);
});

test("members do not repeat parts that each take many intervals", async () => {
  const run = await fallBehind();
  run.isWriting = false;
  run.location.bytesPerMs = 2;
  run.location.faults.clear();
  expect(await expectCatchUp(run, 100_000)).toBeLessThan(1.5);
});

test("members do not repeat the first part of a large backlog on a slow link", async () => {
  const run = new BacklogRun("backlog", { ...OPTIONS, snapshotEntries: 10_000 });
  run.settings.partMs = 1_000;
  await run.begin(64 * 2 ** 20, true);
  for (const { disk } of run.nodes) disk.resize(1e9);
  run.isWriting = false;
  run.failAll("down");
  for (let left = 120; left > 0; left--) {
    run.write(100_000);
    await run.runFor(50);
  }
  run.location.bytesPerMs = 600;
  run.location.faults.clear();
  await run.runFor(25_000);
  expect(run.location.uploadedBytes).toBeLessThan(1.1 * 12e6);
  expect(run.storedBytes(".log")).toBeGreaterThan(12e6);
  await run.checkRestore(run.truth.size + 1);
});

test.for(["dead", "down", "full", "stuck"])(
  "a peer replaces an uploader that is %s",
  async (fault) => {
    const run = await fallBehind();
    const node = firstInRank(run);
    run.location.faults.delete(node.id);
    await run.pass(1_000);
    run.location.faults.clear();
    if (fault === "dead") node.stop("kill");
    else run.location.faults.set(node.id, fault);
    expect(await expectCatchUp(run)).toBeLessThan(1.5);
  },
);

test("a member that lacks the backlog waits for the slow parts of a peer", async () => {
  const run = await fallBehind();
  const node = firstInRank(run);
  node.stop("kill");
  await run.pass(4_000);
  run.isWriting = false;
  run.location.bytesPerMs = 5;
  run.location.faults.clear();
  await run.pass(6_000);
  run.messages.length = 0;
  node.start();
  await expectCatchUp(run, 60_000);
  expect(run.messages).toEqual([]);
});

test("a member that has begun a generation repeats its failed backup out of turn", async () => {
  const run = await fallBehind({ fault: "full" });
  const node = run.nodes.findLast((each) => each !== leaderOf(run.nodes));
  const backups = () => run.lines.filter((line) => line.includes(`${node.id}: making a full`));
  run.location.bytesPerMs = Number.POSITIVE_INFINITY;
  node.stop("kill");
  await run.pass(4_000);
  node.start();
  await run.runFor(5_000);
  expect(backups()[0]).toContain("has a gap");
  expect(backups()[1]).toContain("needs one to begin with");
});

test("small backups protect the newest writes, and the older revisions follow", async () => {
  const run = await fallBehind({ fault: "full", isStateSmall: true });
  run.isWriting = false;
  run.location.bytesPerMs = 8;
  run.location.faults.clear();
  for (let left = 2; left > 0; left--) {
    run.write();
    await run.pass(6_000);
    expect(run.archivedRevision).toBeLessThan(run.truth.size);
    await run.checkRestore(run.truth.size + 1);
  }
  await expectCatchUp(run);
  await run.checkRestore(10);
});

test("extra backups take a small share of a link that stays too slow", async () => {
  const run = await fallBehind({ isStateSmall: true });
  run.location.bytesPerMs = WRITE_BYTES_PER_MS / 4;
  run.location.faults.clear();
  await run.pass(15_000);
  expect(run.latestRevision).toBeGreaterThan(run.archivedRevision);
  expect(run.storedBytes(".backup")).toBeLessThan(run.storedBytes(".log") / 2);
});

test("extra backups with wrong dates remove no older ones", async () => {
  const run = await fallBehind({ isStateSmall: true });
  run.settings.keep = 1;
  for (const { id } of run.nodes) run.clockErrors.set(id, 86_400_000);
  run.location.faults.clear();
  await expectCatchUp(run);
  await run.checkRestore(10);
});

test("a backup that began before a stop does not replace the final one", async () => {
  const run = await fallBehind({ isStateSmall: true });
  const { id } = firstInRank(run);
  run.location.bytesPerMs = 8;
  run.location.faults.delete(id);
  await run.pass(600);
  expect(run.lines.join()).toContain("is far behind");
  void run.archivers.get(id).flush(Promise.resolve(), 15_000);
  await run.runFor(15_000);
  await run.checkRestore(run.truth.size + 1);
});

test("an upload that keeps failing does not read the disk again", async () => {
  const run = await fallBehind({ fault: "full" });
  run.isWriting = false;
  const { disk, life } = firstInRank(run);
  vi.spyOn(life.scrub, "step").mockReturnValue();
  await run.pass(1_000);
  const readAt = vi.spyOn(disk, "readAt");
  await run.pass(5_000);
  expect(readAt).not.toHaveBeenCalled();
});

test("a truncated backup is replaced, also if its seal is lost before the repair", async () => {
  const run = new BacklogRun("backlog", OPTIONS);
  run.settings.surveyMs = 500;
  await run.begin(40_000, true);
  const { files, faults } = run.location;
  run.failAll("full");
  for (const [name, file] of files)
    if (name.endsWith(".backup")) files.set(name, { ...file, bytes: file.bytes.subarray(0, -1) });
  await run.runFor(1_000);
  for (const name of files.keys()) if (name.endsWith(".seal")) files.delete(name);
  await run.runFor(3_000);
  faults.clear();
  run.write();
  await run.runFor(20_000);
  await expect(run.checkRestore(run.truth.size + 1)).resolves.toBeUndefined();
});

test.for([0, 1])("a stop with %i new writes warns once of lost backups", async (writes) => {
  const run = new BacklogRun("backlog", OPTIONS);
  await run.begin(40_000, true);
  const { id } = firstInRank(run);
  run.location.files.clear();
  if (writes > 0) run.write();
  await run.runFor(30);
  void run.archivers.get(id).flush(Promise.resolve(), 5_000);
  await run.runFor(5_000);
  expect(run.lines.filter((line) => line.includes(`${id}: backups have dis`))).toHaveLength(1);
});

async function restartAll(run: BacklogRun, clockErrorMs = 0): Promise<number[]> {
  for (const node of run.nodes) node.stop("kill");
  run.events.after(3_000, () => {
    run.clockErrors.set("n1", clockErrorMs);
    for (const node of run.nodes) node.start();
  });
  await run.runFor(5_000);
  return [...run.archivers.values()].map(({ lagMs }) => lagMs - run.trueLagMs);
}

test("the lag includes the time before a restart, and the downtime", async () => {
  const errors = await restartAll(await fallBehind({ fault: "full" }));
  expect(Math.max(...errors.map(Math.abs))).toBeLessThan(INTERVAL_MS);
});

test.for([0, 3_600_000, -3_600_000])(
  "a restart hides no lag while the location is down (a clock is off by %i ms)",
  async (clockErrorMs) => {
    const errors = await restartAll(await fallBehind(), clockErrorMs);
    expect(Math.min(...errors)).toBeGreaterThan(-INTERVAL_MS);
  },
);

test("a node with a complete archive reports no lag soon after a restart", async () => {
  const run = await fallBehind();
  run.isWriting = false;
  run.location.faults.clear();
  await expectCatchUp(run);
  await run.pass(3_000);
  const node = firstInRank(run);
  node.stop("kill");
  node.start();
  await run.runFor(INTERVAL_MS - 10);
  expect(run.archivers.get(node.id).lagMs).toBeLessThan(INTERVAL_MS);
});

test.for(Array.from({ length: sized(2, 30) }, (_, at) => String(at + 1)))(
  "the archive catches up despite random faults (seed %s)",
  async (seed) => {
    await expect(new BacklogRun(seed).run()).resolves.toBeUndefined();
  },
);
