/** Compares the sort of rows with a stable sort of their keys, and counts its work. */
import { expect, test } from "vitest";
import { KEY_BYTES_MAX } from "../../../../src/core/kv/mvcc/key.ts";
import { runToCompletion } from "../../../../src/core/kv/mvcc/range.ts";
import { sortByKey } from "../../../../src/core/kv/mvcc/row-sort.ts";
import { Rows } from "../../../../src/core/kv/mvcc/rows.ts";
import { compareKeys } from "../../../../src/core/kv/mvcc/tree.ts";
import { Prng } from "../../../support/prng.ts";

const random = new Prng("sort");
const textOf = (letters: string, length: number) =>
  Array.from({ length }, () => random.pick(letters.split(""))).join("");

test.each([
  ["of any bytes", () => String.fromCharCode(random.below(256), random.below(256))],
  ["that are prefixes of each other", () => textOf("\0\xff", 1 + random.below(9))],
  ["with a long common prefix", () => "p".repeat(500) + textOf("abc", random.below(5))],
  ["of the maximum length", () => "p".repeat(KEY_BYTES_MAX - 3) + textOf("ab", random.below(4))],
  ["of one letter", () => "a".repeat(1 + random.below(200))],
  ["that are all equal", () => "same"],
])("keys %s are sorted, and equal keys keep their order", (_, keyOf) => {
  for (const length of [0, 1, 64, 65, 3_000]) {
    const rows = new Rows();
    const fields = { stored: null, version: 0, createRevision: 0, modRevision: 2 };
    const keys = Array.from({ length }, keyOf);
    const all = keys.map((key) => ({ key, row: rows.add({ key, ...fields }) }));
    const order = Int32Array.from(all, ({ row }) => row);
    const isRepeated = runToCompletion(sortByKey(rows, order));
    all.sort((a, b) => compareKeys(a.key, b.key));
    expect([...order]).toEqual(all.map(({ row }) => row));
    expect(all.filter(({ key }, at) => isRepeated(at) !== (key === all[at - 1]?.key))).toEqual([]);
  }
});

/** Counts the bytes of keys that are read. */
class CountingRows extends Rows {
  reads = 0;

  override keyByte(row: number, at: number): number {
    this.reads += 1;
    return super.keyByte(row, at);
  }

  override commonLength(one: number, other: number, from: number): number {
    const length = super.commonLength(one, other, from);
    this.reads += length - from + 1;
    return length;
  }
}

/** Each key branches off an earlier one. The shapes range from a single chain to a flat bush. */
function branchingKeys(prng: Prng): string[] {
  const [reach, cutMax, tailMax] = [0, 1, 2].map(() => prng.pick([1, 2, 8, 300]));
  const letters = prng.pick(["a", "ab", "\0\x01\x7f\xff"]).split("");
  const keys = ["p".repeat(prng.pick([1, 300]))];
  for (let left = prng.below(500); left > 0; left--) {
    const parent = keys.at(-1 - prng.below(Math.min(reach, keys.length)));
    const stem = parent.slice(0, Math.max(1, parent.length - prng.below(cutMax)));
    keys.push((stem + prng.pick(letters).repeat(prng.below(tailMax + 1))).slice(0, 1_000));
  }
  const suffix = prng.pick(["", "b"]);
  return keys.map((key) => key + suffix);
}

test("the sort reads each byte of any keys, in any order, at most three times", () => {
  for (let seed = 0; seed < 60; seed++) {
    const prng = new Prng(`work ${seed}`);
    const keys = branchingKeys(prng);
    const drawn = keys.map(() => prng.pick(keys));
    for (const list of [keys, keys.toReversed(), keys.toSorted(compareKeys), drawn]) {
      const rows = new CountingRows();
      const fields = { stored: null, version: 0, createRevision: 0, modRevision: 2 };
      const keyOf = new Map(list.map((key) => [rows.add({ key, ...fields }), key]));
      const order = Int32Array.from(keyOf.keys());
      runToCompletion(sortByKey(rows, order));
      const sorted = [...keyOf.keys()].sort((a, b) => compareKeys(keyOf.get(a), keyOf.get(b)));
      expect(order.join(), `seed ${seed}`).toBe(sorted.join());
      // The end of a key counts as three bytes, because bytes are read in pairs.
      const bytes = list.reduce((sum, key) => sum + key.length + 3, 0);
      expect(rows.reads, `seed ${seed}`).toBeLessThanOrEqual(3 * bytes);
    }
  }
});
