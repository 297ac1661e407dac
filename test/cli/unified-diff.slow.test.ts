/** The diffs of `history --diff` and `undo --diff`. */
import { applyPatch } from "diff";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { diffOfChange } from "../../src/cli/output/unified-diff.ts";
import { VALUE_BYTES_MAX } from "../../src/core/kv/mvcc/key.ts";

function diff(before, after): string[] {
  const previous = { modRevision: 2, bytes: Buffer.from(before) };
  const change = { type: "put", key: "k", revision: 3, version: 2, bytes: Buffer.from(after) };
  return diffOfChange({ ...change, previous });
}

/** The notes and the changed lines. */
const changes = (before, after) =>
  diff(before, after).filter((line) => !/^( |@|-{3}|\+{3})/.test(line));

test("applying the diff to the previous text gives the new one", async () => {
  const line = fc.constantFrom("a\n", "b\n", "\n", "  c: ä\n", "\td\n");
  const piece = fc.oneof(
    { arbitrary: line.map((same) => [same, same]), weight: 6 },
    fc.tuple(line, fc.constant("")),
    fc.tuple(fc.constant(""), line),
  );
  const endings = fc.constantFrom(["", ""], ["z", "z\n"], ["z\n", "y"]);
  const property = fc.property(fc.array(piece, { size: "medium" }), endings, (pieces, last) => {
    const [before, after] = [0, 1].map((side) => [...pieces, last].map((p) => p[side]).join(""));
    fc.pre(before !== after);
    expect(applyPatch(before, `${diff(before, after).join("\n")}\n`)).toBe(after);
  });
  await fc.assert(property, { numRuns: 1_000 });
});

test("different values always have a changed line, whatever their layout", async () => {
  const pieces = ["[", "]", "[1]", '{"a":1}', " ", "\n", "\r\n", "\r", "\t", "\ufeff"];
  const text = fc.array(fc.constantFrom(...pieces), { maxLength: 4 }).map((all) => all.join(""));
  const property = fc.property(text, text, (before, after) => {
    expect(changes(before, after).some((line) => /^[-+]/.test(line))).toBe(before !== after);
  });
  await fc.assert(property, { numRuns: 5_000 });
});

test("a hunk has its line numbers, its section and three lines of context", () => {
  const yaml = (port) => `a: 1\ndb:\n  hosts:\n  - b: 2\n    c: 3\n# d: 4\n    port: ${port}\n`;
  expect(diff(yaml(1), yaml(2))).toEqual([
    "--- k@2",
    "+++ k@3",
    "@@ -4,4 +4,4 @@ db.hosts",
    "   - b: 2",
    "     c: 3",
    " # d: 4",
    "-    port: 1",
    "+    port: 2",
  ]);
});

test.each([
  ["blue", "green", ["-blue", "+green"]],
  ["a", "a", ["\\ The value is unchanged."]],
  ["a\n", "a", ["-a", "+a", "\\ No newline at end of value"]],
  [
    "[9007199254740992,1.0]",
    "[9007199254740993,1.0]",
    ["-  9007199254740992,", "+  9007199254740993,"],
  ],
  ['{"a":1}\n', '{"a":1,"b":2}\n', ['+  "b": 2']],
  ['{"a":1}', '{"a": 1}', ["\\ Only the spacing differs.", '-{"a":1}', '+{"a": 1}']],
  ["[1,2]", "[\n\t1,\n\t3\n]", ["\\ The spacing differs too.", "-  2", "+  3"]],
  ["[\n\t1,\n\t2\n]", "[\n\t1,\n\t3\n]", ["-\t2", "+\t3"]],
  ["[1]", "\ufeff[2]", ["-[", "-  1", "+\ufeff[", "+  2"]],
  ['{"a":1}', '{"a":1,}', ['-{"a":1}', '+{"a":1,}']],
  ["a\n", "a\r\n", ["\\ Only the line endings differ: LF, then CRLF.", "-a", "+a\r"]],
  ["a\nb\n", "a\r\nc\r\n", ["\\ The line endings differ too: LF, then CRLF.", "-b", "+c"]],
  ["text", [0xff], ["\\ Binary values differ: 4 bytes, then 1 byte."]],
  ["k8s\0a", "k8s\0bc", ["\\ Binary values differ: 5 bytes, then 6 bytes."]],
])("%j changed to %j", (before, after, expected) => {
  expect(changes(before, after)).toEqual(expected);
});

const filled = (unit: string) => unit.repeat(Math.floor((VALUE_BYTES_MAX - 300) / unit.length));
const numbered = Array.from({ length: 150_000 }, (_, at) => `${at}\n`.padStart(55));
const nested = (inner: string) => `${"[".repeat(99)}${inner}0${"]".repeat(99)}`;

test.each([
  ["short lines", () => [filled("a\n"), filled("\n")]],
  ["reversed lines", () => [numbered.join(""), numbered.toReversed().join("")]],
  ["one line", () => [filled("a"), filled("😀  ").slice(0, 5e6)]],
  ["spaces", () => [filled(" "), `\n${filled("\t")}`]],
  ["many fields", () => [`[${filled("1,")}0]`, `[${filled("2,")}0]`]],
  ["nested fields", () => [nested("1,".repeat(290_000)), nested("2,".repeat(290_000))]],
])("the diff of the largest values is limited, and says so: %s", (_, values) => {
  const lines = diff(...values());
  expect(lines[0]).toMatch(/^\\ Limit reached/);
  expect(lines.length).toBeLessThan(10_020);
  expect(lines.filter((line) => line.length > 10_010)).toEqual([]);
});

test("one change in a value of the largest size is found", () => {
  const half = filled("ab\n").slice(0, 3_999_999);
  expect(changes(`${half}old\n${half}`, `${half}new\n${half}`)).toEqual(["-old", "+new"]);
  const long = "x".repeat(4e6);
  expect(changes(`${long}old${long}`, `${long}new${long}`).join("\n")).toMatch(
    /^\\ Limit reached.*\n-…x+oldx+…\n\+…x+newx+…$/,
  );
});
