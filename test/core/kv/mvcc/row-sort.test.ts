/** Compares the radix sort of rows with a stable sort of their keys. */
import { expect, test } from "vitest";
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
  ["of one letter", () => "a".repeat(1 + random.below(200))],
  ["that are all equal", () => "same"],
])("keys %s are sorted, and equal keys keep their order", (_, keyOf) => {
  for (const length of [0, 1, 64, 65, 3_000]) {
    const rows = new Rows();
    const fields = { stored: null, version: 0, createRevision: 0, modRevision: 2 };
    const all = Array.from({ length }, () => rows.add({ key: keyOf(), ...fields }));
    const order = Int32Array.from(all);
    runToCompletion(sortByKey(rows, order));
    expect([...order]).toEqual(all.sort((a, b) => compareKeys(rows.keyOf(a), rows.keyOf(b))));
  }
});
