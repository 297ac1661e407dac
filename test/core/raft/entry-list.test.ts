/** An EntryList behaves like an array of entries, wherever their bytes are. */
import { expect, test } from "vitest";
import { decodeEntry, type Entry } from "../../../src/core/raft/entry.ts";
import { EntryList } from "../../../src/core/raft/entry-list.ts";
import { Prng } from "../../support/prng.ts";
import { entry } from "../storage/fixtures.ts";

/** An entry directly after the previous one, after a gap, or in a buffer of its own. */
function randomEntry(random: Prng, index: number): Entry {
  const place = random.below(6);
  if (place === 0) entry(1, 1);
  const made = entry(index, 1, new Uint8Array(random.below(9)).fill(index));
  return place === 1 ? decodeEntry(made.bytes.slice()) : made;
}

const hexOf = (entries: Iterable<Entry>): string =>
  [...entries].map(({ bytes }) => Buffer.from(bytes).toString("hex")).join(" ");

test("the list matches an array under random operations", () => {
  const random = new Prng("entry list");
  for (let run = 0; run < 50; run++) {
    const list = new EntryList();
    const model: Entry[] = [];
    for (let index = 1; index <= 100; index++) {
      const step = random.below(12);
      const cut = random.below(model.length + 1);
      if (step === 0) {
        list.dropFrom(cut);
        model.length = cut;
      } else if (step === 1) {
        list.dropFirst(cut);
        model.splice(0, cut);
      } else {
        const added = randomEntry(random, index);
        list.push(added);
        model.push(added);
      }
      const from = random.below(model.length + 1);
      const rest = model.slice(from);
      expect([list.length, hexOf(list)]).toEqual([model.length, hexOf(model)]);
      expect(hexOf(list.range(from))).toBe(hexOf(rest));
      expect(list.bytesFrom(from)).toBe(rest.reduce((sum, { bytes }) => sum + bytes.length, 0));
      for (const place of [from, -from - 1]) expect(list.at(place)).toEqual(model.at(place));
    }
  }
});

test("an entry that is read shares the bytes of the one that was added, but not its object", () => {
  const list = new EntryList();
  const added = entry(1, 1);
  list.push(added);
  const [read] = list;
  expect(read).not.toBe(added);
  expect(read?.bytes.buffer).toBe(added.bytes.buffer);
  expect(read?.data.byteOffset).toBe(added.data.byteOffset);
});
