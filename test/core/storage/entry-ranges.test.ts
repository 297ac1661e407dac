/** Entries that stay on disk are the same as those that a reader would keep in memory. */
import { expect, test } from "vitest";
import { checkLog, recoverLog } from "../../../src/core/storage/recovery.ts";
import { segmentName, segmentSequence } from "../../../src/core/storage/segment.ts";
import { LogChangedError, StoredEntries } from "../../../src/core/storage/stored-entries.ts";
import { Prng } from "../../support/prng.ts";
import { entries, hardState, openRig, positionsOf, writeNow } from "./fixtures.ts";

/** New leaders replace entries, within a segment and across segments. Some logs are damaged. */
function randomLog(random: Prng) {
  const rig = openRig();
  const { disk } = rig;
  for (let term = 1, last = 0; term <= 5; term++) {
    last = Math.max(0, last - random.below(6));
    for (let left = random.below(4); left >= 0; left--) {
      const added = entries(last + 1, last + 1 + random.below(3), term);
      writeNow(rig, { hardState: hardState(term), entries: added });
      last += added.length;
    }
  }
  const names = disk.list();
  const damaged = names[random.below(3 * names.length)];
  if (damaged !== undefined) disk.corrupt(damaged, disk.read(damaged).fill(0xa5, 600, 604));
  const files = names.map((name) => ({
    sequence: segmentSequence(name),
    read: () => disk.read(name),
  }));
  return { disk, loaded: recoverLog(files), checked: checkLog(files) };
}

test("a check of the log finds the same entries and problems as its recovery", () => {
  for (let seed = 0; seed < 40; seed++) {
    const { disk, loaded, checked } = randomLog(new Prng(`check ${seed}`));
    const read = [...checked.entries.readFrom(disk)];
    expect({ ...checked, entries: read }).toEqual({ ...loaded, entries: [...loaded.entries] });
  }
});

test("entries that were overwritten within one segment are not read", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1), entries: entries(1, 4, 1) });
  writeNow(rig, { hardState: hardState(2), entries: entries(3, 5, 2) });
  // The entries of term 3 share a batch with those that they replace.
  writeNow(rig, { hardState: hardState(3), entries: [...entries(6, 7, 2), ...entries(6, 6, 3)] });
  const { disk } = rig;
  expect(disk.list()).toEqual([segmentName(1)]);
  const checked = checkLog([{ sequence: 1, read: () => disk.read(segmentName(1)) }]);
  expect(positionsOf(checked.entries.readFrom(disk))).toBe("1@1 2@1 3@2 4@2 5@2 6@3");
});

test("selections and unions have each entry once, in order", () => {
  for (let seed = 0; seed < 40; seed++) {
    const random = new Prng(`select ${seed}`);
    const { disk, loaded, checked } = randomLog(random);
    const [from, to] = [random.below(10), random.below(20)];
    const position = { index: random.below(20), term: random.below(6) };
    const union = checked.entries.laterThan(position).union(checked.entries.between(from, to));
    const expected = [...loaded.entries].filter(({ index, term }) => {
      return (index >= from && index <= to) || (term - position.term || index - position.index) > 0;
    });
    expect([union.length, ...union.readFrom(disk)]).toEqual([expected.length, ...expected]);
  }
});

test("stored entries behave like an array, and never skip an entry", () => {
  for (let seed = 0; seed < 10; seed++) {
    const { disk, loaded, checked } = randomLog(new Prng(`stored ${seed}`));
    const [stored, expected] = [new StoredEntries(disk, checked.entries), [...loaded.entries]];
    expect([...stored]).toEqual(expected);
    for (let place = -expected.length - 1; place <= expected.length; place++)
      expect(stored.at(place)).toEqual(expected.at(place));
    for (const name of disk.list()) disk.corrupt(name, new Uint8Array());
    expect(() => [...stored]).toThrow(LogChangedError);
  }
});
