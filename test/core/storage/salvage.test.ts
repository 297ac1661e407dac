/** What is salvaged from a damaged log: never a log that did not exist, and all that is safe. */
import { expect, test } from "vitest";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { endMarkerOn, isEndMarker, requireLog } from "../../../src/core/storage/end-marker.ts";
import { salvage } from "../../../src/core/storage/salvage.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import { Prng } from "../../support/prng.ts";
import { everyPath } from "../../verify/sim/exhaustive.ts";
import { entries, entry, hardState, openRig, positionsOf, writeNow } from "./fixtures.ts";

const noop = (index, term) => makeEntry({ ...entry(index, term), kind: "noop", data: [] });

/** Writes a random log, in which a follower's new leaders replace entries. Returns each state. */
function randomLog(seed, isOnlyVoter) {
  const [random, rig] = [new Prng(seed), openRig()];
  const [log, states] = [[], []];
  const append = (added) => {
    writeNow(rig, { entries: added });
    log.push(...added);
    states.push(positionsOf(log));
  };
  for (let term = 1; term <= 4; term++) {
    writeNow(rig, { hardState: hardState(term) });
    if (!isOnlyVoter) log.length = Math.max(0, log.length - random.below(4));
    append([noop(log.length + 1, term)]);
    for (let left = random.below(4); left > 0; left--)
      append(entries(log.length + 1, log.length + random.below(3), term));
  }
  const sectors = rig.disk.list().flatMap((name) => {
    return Array.from({ length: rig.disk.size(name) / 512 }, (_, at) => [name, 512 * at]);
  });
  const keptAfter = (flips) => {
    const disk = rig.disk.fork(() => {});
    for (const [name, at] of flips) disk.corrupt(name, disk.read(name).fill(0xa5, at, at + 4));
    return positionsOf(salvage(disk, { suffix: "", isFinal: () => isOnlyVoter }).saved.entries);
  };
  return { disk: rig.disk, states, sectors, keptAfter };
}

test.each([true, false])("any two lost batches leave a real log (only voter: %s)", (isOnly) => {
  for (let seed = 0; seed < 12; seed++) {
    const { states, sectors, keptAfter } = randomLog(`real ${seed}`, isOnly);
    const kept = sectors.flatMap((a, at) => sectors.slice(at).map((b) => keptAfter([a, b])));
    expect(kept.filter((log) => !states.some((state) => state.startsWith(log)))).toEqual([]);
  }
});

test("the only voter loses nothing to damage in padding, or in a batch without entries", () => {
  for (let seed = 0; seed < 12; seed++) {
    const { disk, states, sectors, keptAfter } = randomLog(`whole ${seed}`, true);
    const isEmpty = ([name, at]) => Buffer.from(disk.read(name)).readUInt32BE(at + 36) === 0;
    expect(keptAfter(sectors.filter(isEmpty))).toBe(states.at(-1));
    expect(keptAfter(sectors.map(([name, at]) => [name, at + 500]))).toBe(states.at(-1));
  }
});

test("within one term, any node keeps the entries after a lost batch without entries", () => {
  const rig = openRig();
  for (const added of [entries(1, 2, 1), [], entries(3, 4, 1)]) writeNow(rig, { entries: added });
  rig.disk.corrupt(segmentName(1), rig.disk.read(segmentName(1)).fill(0, 512, 1024));
  expect(salvage(rig.disk, { suffix: "", isFinal: () => false }).saved.entries).toHaveLength(4);
});

function markedLog() {
  let markEnd;
  const rig = openRig(undefined, { markEnd: (end, done) => markEnd(end, done) });
  markEnd = endMarkerOn(rig.disk, "first");
  for (let index = 1; index <= 4; index++) writeNow(rig, { entries: [entry(index, 1)] });
  return rig;
}

test("the end marker reveals a lost segment with a confirmed write, but not a crash", () => {
  const { disk, scheduler, storage } = markedLog();
  let isConfirmed = false;
  const write = { hardState: null, reset: null, entries: [entry(5, 1)] };
  storage.wal.write(write, () => (isConfirmed = true));
  const afterCrashes = (check) =>
    everyPath((random) => {
      const crashed = disk.fork(() => {});
      crashed.powerCut(random);
      check(crashed);
    });
  for (let steps = 0; steps < 5 && !isConfirmed; steps++) {
    afterCrashes((crashed) => requireLog(crashed, "first"));
    scheduler.step();
  }
  afterCrashes((crashed) => {
    crashed.corrupt(segmentName(2), null);
    expect(() => requireLog(crashed, "first")).toThrow(segmentName(2));
    // An earlier release leaves the marker behind when it starts a new log.
    requireLog(crashed, "second");
  });
});

test("an end marker that is deleted under a running node returns with the next segment", () => {
  const rig = markedLog();
  rig.disk.corrupt(rig.disk.list().find(isEndMarker), null);
  writeNow(rig, { entries: [entry(5, 1)] });
  expect(rig.disk.list().filter(isEndMarker)).toEqual(["end-2-512-first.mark"]);
});

test("the scrub knows of a written batch while the end marker is still moving", () => {
  const { disk, scheduler, storage } = openRig(undefined, { markEnd: () => {} });
  storage.wal.write({ hardState: null, reset: null, entries: [entry(1, 1)] }, () => {});
  scheduler.settle();
  expect(storage.wal.durable).toMatchObject([{ bytes: disk.size(segmentName(1)) }]);
});
