/** Whether keys of etcd's v2 API remain after a snapshot and a log. */
import { expect, test } from "vitest";
import { V2Log } from "../../../src/etcd/files/v2-keys.ts";
import { encodeFields } from "./encode-fields.ts";

const OPTIONS = { dir: [5, 1], prevValue: [6, Buffer.from("x")], recursive: [12, 1] };

/** Parses a line such as `3 DELETE /1/a recursive`, which begins with the entry's index. */
function entryOf(line: string) {
  const [index, method, path, option] = line.split(" ");
  const fields = [
    [2, Buffer.from(method)],
    [3, Buffer.from(path)],
  ];
  const data = encodeFields(option ? [...fields, OPTIONS[option]] : fields);
  return { type: "entry", kind: 0, term: 1, index: Number(index), data };
}

test.for([
  ["a write", [], ["3 PUT /1/a"], true],
  ["a write of the cluster's own records", [], ["3 PUT /0/version"], false],
  ["a key that was deleted", [], ["3 PUT /1/a/b", "4 DELETE /1/a/b"], false],
  ["a key that was written again", [], ["3 PUT /1/a", "4 DELETE /1/a", "5 PUT /1/a"], true],
  ["the delete of a snapshot's key", ["/1/a"], ["3 DELETE /1/a"], false],
  ["the delete of one of two keys", ["/1/a", "/1/ab"], ["3 DELETE /1/a recursive"], true],
  ["a deleted folder", ["/1/a/b"], ["3 POST /1/a", "4 DELETE /1/a recursive"], false],
  ["a delete that spares a full folder", [], ["3 POST /1/a", "4 DELETE /1/a dir"], true],
  ["a delete that may have failed", ["/1/a"], ["3 DELETE /1/a prevValue"], true],
  ["a delete that was replaced", ["/1/a"], ["3 DELETE /1/a", "3 QGET /1/a"], true],
  ["an empty folder", [], ["3 PUT /1/a dir"], false],
  ["a write before an empty snapshot", [], ["1 PUT /1/a"], false],
] as const)("%s", ([, inSnapshot, lines, hasKeys]) => {
  const log = new V2Log();
  expect([...log.collect(lines.map(entryOf))]).toHaveLength(lines.length);
  expect(log.hasKeysAfter(2, inSnapshot)).toBe(hasKeys);
});
