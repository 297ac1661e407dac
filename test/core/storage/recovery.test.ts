/** Logs that recovery rejects despite valid checksums, because only a bug can have written them. */
import { expect, test } from "vitest";
import type { Batch } from "../../../src/core/storage/batch.ts";
import { encodeBatch } from "./encode-batch.ts";
import { COVERED_ENTRIES_MAX } from "../../../src/core/storage/open.ts";
import { recoverLog } from "../../../src/core/storage/recovery.ts";
import {
  entries,
  hardState,
  meta,
  openRig,
  positionsOf,
  position,
  saveNow,
  writeNow,
} from "./fixtures.ts";

const NOTHING: Batch = { hardState: null, position: null, reset: null, entries: [] };
const FIRST: Batch = { ...NOTHING, hardState: hardState(3, "n1"), position: position(0, 0) };

/** Reads a log of these segments, each a list of batches; `first` is the first one's number. */
function recover(segments: readonly (readonly Partial<Batch>[])[], first = 1, dropTo = 0) {
  let chain = 0;
  const files = segments.map((batches, at) => {
    const sequence = first + at;
    let bytes = new Uint8Array();
    for (const batch of batches) {
      const place = { segment: sequence, offset: bytes.length, chain };
      const encoded = encodeBatch({ ...NOTHING, ...batch }, place);
      chain = encoded.checksum;
      bytes = new Uint8Array([...bytes, ...encoded.bytes]);
    }
    return { sequence, read: () => bytes };
  });
  const log = recoverLog(files, dropTo);
  return log.kind === "problem" ? log.line : { ...log, entries: [...log.entries] };
}

test("a valid log is recovered", () => {
  const log = recover([
    [FIRST, { entries: entries(1, 3, 2) }],
    [{ ...FIRST, position: position(3, 2) }],
  ]);
  expect(log).toMatchObject({ base: position(0, 0), hardState: hardState(3, "n1"), tear: null });
});

test("recovery accepts the first vote of a term", () => {
  const votes = [hardState(4), hardState(4, "n2"), hardState(5, "n3")];
  const log = recover([[FIRST, ...votes.map((vote) => ({ hardState: vote }))]]);
  expect(log).toMatchObject({ hardState: hardState(5, "n3") });
});

test.each<[string, readonly (readonly Partial<Batch>[])[], string]>([
  ["the term decreases", [[FIRST, { hardState: hardState(2) }]], "byte 512: the term goes back"],
  [
    "a vote changes",
    [[FIRST, { hardState: hardState(3, "n2") }]],
    "byte 512: a second vote in one term",
  ],
  [
    "a vote is withdrawn",
    [[FIRST, { hardState: hardState(3) }]],
    "byte 512: a second vote in one term",
  ],
  [
    "entries are missing",
    [[FIRST, { entries: entries(1, 2, 1) }, { entries: entries(4, 4, 1) }]],
    "byte 1024: entry 4 of term 1 does not follow entry 2 of term 1",
  ],
  [
    "an entry has a lower term than its predecessor",
    [[FIRST, { entries: entries(1, 2, 2) }, { entries: entries(3, 3, 1) }]],
    "byte 1024: entry 3 of term 1 has an older term than entry 2 of term 2",
  ],
  [
    "an entry is already covered by a snapshot",
    [[FIRST, { reset: position(9, 2) }, { entries: entries(9, 9, 3) }]],
    "byte 1024: entry 9 of term 3 is already in a snapshot",
  ],
  [
    "a segment does not record its starting position",
    [[{ hardState: hardState(1) }]],
    "byte 0: a segment must begin with its position, and nothing else may",
  ],
  [
    "a starting position appears in the middle of a segment",
    [[FIRST, { position: position(0, 0) }]],
    "byte 512: a segment must begin with its position, and nothing else may",
  ],
  [
    "a segment has no hard state",
    [[{ position: position(0, 0) }]],
    "byte 0: the segment does not begin with a hard state",
  ],
  [
    "a segment does not start where the previous one ends",
    [[FIRST, { entries: entries(1, 2, 1) }], [{ ...FIRST, position: position(3, 1) }]],
    "byte 0: the segment goes on from entry 3 of term 1, not from entry 2 of term 1",
  ],
])("recovery fails if %s", (_name, segments, line) => {
  expect(recover(segments)).toContain(line);
});

test("the oldest segment may have any sequence number and start position", () => {
  const segment = [{ ...FIRST, position: position(40, 2) }, { entries: entries(41, 42, 2) }];
  const log = recover([segment], 17);
  if (typeof log === "string") expect.fail(log);
  expect(log.base).toEqual(position(40, 2));
  expect(positionsOf(log.entries)).toBe("41@2 42@2");
  expect(log.next.sequence).toBe(18);
});

test.each([3, 4, 5, 6])("entries that were dropped up to 4 can be replaced from %d on", (from) => {
  const batches = [
    { ...FIRST, reset: position(2, 1) },
    { entries: entries(3, 7, 2) },
    { entries: entries(from, 6, 3) },
  ];
  const [, base, ...rest] = recover([batches]).entries;
  expect(recover([batches], 1, 4)).toMatchObject({ base: position(4, base.term), entries: rest });
});

test("a start loads a bounded number of the entries that the snapshot covers", () => {
  const rig = openRig();
  const index = COVERED_ENTRIES_MAX + 7;
  writeNow(rig, { hardState: hardState(1), entries: entries(1, index + 2, 1) });
  saveNow(rig, meta(index, 1), ["state"]);
  const { saved } = openRig(rig.disk).storage;
  expect([saved.base, saved.entries.length]).toEqual([position(7, 1), COVERED_ENTRIES_MAX + 2]);
});
