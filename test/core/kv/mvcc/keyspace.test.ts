/** Transactions: several changes at one revision, each of which sees the ones before it. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { AssertionError, must } from "../../../../src/lib/assert.ts";
import { byteString } from "../../../../src/lib/bytes.ts";
import { Digest } from "../../../../src/core/kv/digest.ts";
import { Keyspace } from "../../../../src/core/kv/mvcc/keyspace.ts";
import { Leases } from "../../../../src/core/kv/leases.ts";
import { NO_QUOTA } from "../../../../src/core/kv/state.ts";
import { IdempotencyTable } from "../../../../src/core/kv/idempotency.ts";
import { encodeSnapshot } from "../../../../src/core/kv/snapshot/writer.ts";
import { SnapshotReader } from "../../../../src/core/kv/snapshot/reader.ts";
import { runToCompletion, readQuery } from "../../../../src/core/kv/mvcc/range.ts";
import { keyValueOf, type Version } from "../../../../src/core/kv/mvcc/version.ts";
import { drain, key, withTextValue, sums } from "../fixtures.ts";
import { Model } from "../model.ts";

type Op = readonly [name: string, value: string | null];

/** Applies the operations at the next revision, skipping deletes of missing keys. */
function transact(keyspace: Keyspace, model: Model, ops: readonly Op[]): void {
  const revision = keyspace.revision + 1;
  const made: { key: string; value: string | null }[] = [];
  for (const [name, value] of ops) {
    const live = keyspace.get(key(name));
    if (value !== null) keyspace.put(key(name), Buffer.from(value), { revision });
    else if (live !== null) keyspace.delete(live, { revision, expired: false });
    else continue;
    made.push({ key: name, value });
  }
  if (made.length > 0) model.change(...made);
}

function allAt(keyspace: Keyspace, revision: number): unknown[] {
  const query = { key: key(""), end: null, limit: 0, keysOnly: false, countOnly: false };
  const found = runToCompletion(readQuery(keyspace.index, { query, revision, bytesMax: 1e9 }));
  expect(found?.count).toBe(found?.versions.length);
  return must(found, "the result is too large").versions.map(keyValueOf).map(withTextValue);
}

function changesOf(keyspace: Keyspace): unknown[] {
  const view = keyspace.freeze();
  const changes = [...view.changes()].map(({ key: name, stored, modRevision }: Version) => {
    return { revision: modRevision, key: name, value: stored && byteString(stored.bytes) };
  });
  keyspace.release(view);
  return changes;
}

function encode(keyspace: Keyspace): Uint8Array[] {
  const view = keyspace.freeze();
  const [leases, responses] = [new Leases().freeze(), new IdempotencyTable().freeze()];
  const state = {
    time: 0,
    commands: 0,
    hash: new Digest(),
    nextLease: 1,
    clusterIds: null,
    alarms: [],
    prefixQuotas: [],
  };
  const fields = { ...state, leases, responses, users: [], quota: NO_QUOTA, format: 1 };
  const chunks = drain(encodeSnapshot(view, fields));
  keyspace.release(view);
  return chunks;
}

function decode(chunks: readonly Uint8Array[]): Keyspace {
  let found = new Keyspace();
  const reader = new SnapshotReader(({ keyspace }) => {
    found = keyspace;
  });
  for (const chunk of chunks) reader.feed(chunk);
  reader.commit();
  return found;
}

function expectEqual(keyspace: Keyspace, model: Model): void {
  expect(keyspace.revision).toBe(model.revision);
  for (let at = Math.max(model.compactRevision, 1); at <= model.revision; at++) {
    expect(allAt(keyspace, at)).toEqual(model.allAt(at));
  }
  // Changes at the compaction revision are kept for watches that start there.
  expect(changesOf(keyspace)).toEqual(model.changesFrom(model.compactRevision));
}

const op: fc.Arbitrary<Op> = fc.tuple(
  fc.constantFrom("a", "b", "c"),
  fc.constantFrom("1", "2", null),
);
const step = fc.oneof(
  { weight: 4, arbitrary: fc.array(op, { minLength: 1, maxLength: 5 }) },
  { weight: 1, arbitrary: fc.nat({ max: 3 }) },
);

test("the order of changes in a transaction survives purges and snapshots", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), fc.nat({ max: 9 }), (steps, n) => {
      const model = new Model();
      const keyspace = new Keyspace();
      for (const each of steps) {
        if (typeof each !== "number") transact(keyspace, model, each);
        else if (keyspace.revision - each > keyspace.compactRevision) {
          model.compactRevision = keyspace.revision - each;
          keyspace.compact(model.compactRevision);
        }
        keyspace.purge(n);
      }
      expectEqual(keyspace, model);
      expect(keyspace.historyBytes).toBe(model.historyBytes(model.compactRevision));
      const chunks = encode(keyspace);
      const again = decode(chunks);
      expectEqual(again, model);
      expect(sums(encode(again))).toEqual(sums(chunks));
      while (keyspace.purge(10) > 0);
      expect(sums(encode(keyspace))).toEqual(sums(chunks));
    }),
    { numRuns: 200 },
  );
});

describe("purging compacted history", () => {
  const full = () => {
    const keyspace = new Keyspace();
    const model = new Model();
    for (const value of ["1", "2", null, "3", null]) transact(keyspace, model, [["a", value]]);
    transact(keyspace, model, [["b", "1"]]);
    return keyspace;
  };

  test("frees the requested number of changes, up to the compaction revision", () => {
    const keyspace = full();
    expect(keyspace.purge(100)).toBe(0);
    keyspace.compact(6);
    expect([keyspace.purge(3), keyspace.purge(3), keyspace.purge(3)]).toEqual([3, 1, 0]);
    expect(keyspace["history"]["count"]).toBe(2);
  });

  test("keeps the history that open views need", () => {
    const keyspace = full();
    const [early, later] = [keyspace.freeze(), keyspace.freeze()];
    keyspace.compact(7);
    expect(keyspace.purge(100)).toBe(0);
    keyspace.release(early);
    expect(keyspace.purge(100)).toBe(0);
    keyspace.release(later);
    expect(keyspace.purge(100)).toBe(5);
  });

  test("a view can be read repeatedly, but not after it is released", () => {
    const keyspace = full();
    const view = keyspace.freeze();
    expect([...view.changes()]).toEqual([...view.changes()]);
    const [bases, changes] = [view.baseVersions(), view.changes()];
    changes.next();
    keyspace.release(view);
    expect(() => bases.next()).toThrow(AssertionError);
    expect(() => changes.next()).toThrow(AssertionError);
    expect(() => keyspace.release(view)).toThrow(AssertionError);
  });
});
