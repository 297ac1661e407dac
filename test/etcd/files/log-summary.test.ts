/** Which entries of etcd's log remain to be applied, after truncations and snapshots. */
import { expect, test } from "vitest";
import { summarize } from "../../../src/etcd/files/log-summary.ts";
import { encodeFields } from "./encode-fields.ts";
import { uint64String } from "../../../src/etcd/files/records.ts";
import { finish } from "./fixtures.ts";

const [PUT, RANGE] = [4, 3].map((field) => encodeFields([[field, new Uint8Array()]]));
const entries = (term: number, indexes: number[], data = PUT) =>
  indexes.map((index) => ({ type: "entry", kind: 0, term, index, data }));
const snapshot = (term: number, index: number) => [{ type: "snapshot", term, index }];

test.for([
  ["entries newer than the database", [entries(1, [1, 2, 3, 4])], [1, 4], [3, 4]],
  ["reads", [entries(1, [1, 2, 3]), entries(1, [4], RANGE)], [1, 4], [3]],
  ["replaced entries", [entries(1, [1, 2, 3, 4, 5]), entries(2, [4])], [2, 4], [3, 4]],
  ["the member's own snapshot", [entries(1, [1, 2, 3]), snapshot(1, 2)], [1, 3], [3]],
  ["a snapshot that replaces the log", [entries(1, [1, 2, 3]), snapshot(2, 2)], [2, 2], []],
  ["purged segments", [entries(1, [3, 4]), snapshot(1, 2)], [1, 4], [3, 4]],
  ["a snapshot that is not installed", [entries(1, [1, 2]), snapshot(2, 9)], [2, 9], null],
  ["a gap after the database's index", [entries(1, [4, 5])], [1, 5], null],
])(
  "finds the last and the unapplied entries of a log with %s",
  ([, parts, [term, index], pending]) => {
    const records = [{ type: "ids", memberId: 1, clusterId: 1 }, ...parts.flat()];
    const summary = finish(
      summarize(records, { get: () => Buffer.from(uint64String(2), "latin1") }),
    );
    expect(summary.last).toEqual({ term, index });
    expect(summary.isComplete ? summary.pending.map((each) => each.index) : null).toEqual(pending);
  },
);
