/**
 * Compares transactions, leases and idempotency keys with a naive model. A second store is restored
 * from its own snapshot at random times, and must give the same results.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { byteString } from "../../../src/lib/bytes.ts";
import {
  type Command,
  encodeCommand,
  type PlainCommand,
} from "../../../src/core/kv/commands/command.ts";
import { expandChanges } from "../../../src/core/kv/mvcc/deleted-range.ts";
import type { Key } from "../../../src/core/kv/mvcc/key.ts";
import { RESPONSE_TTL_MS } from "../../../src/core/kv/idempotency.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import type { LeaseId } from "../../../src/core/kv/mvcc/version.ts";
import { sized } from "../../support/sized.ts";
import { commandOf, someLeases, someName, someQuery } from "./commands.ts";
import {
  allAt,
  apply,
  runQuery,
  chunksOf,
  compact,
  key,
  put,
  restore,
  restored,
  sums,
} from "./fixtures.ts";
import { isHidden, FullModel } from "./full-model.ts";

interface Step {
  readonly command: Command;
  /** The cluster time that passes before the command. */
  readonly waitMs: number;
  readonly restarts: boolean;
  readonly purges: boolean;
}

const change = {
  key: someName.map(key),
  conditions: fc.constant([]),
  returnPrevious: fc.boolean(),
};
const others: fc.Arbitrary<PlainCommand> = fc.oneof(
  fc.record({
    type: fc.constant("put" as const),
    value: fc.uint8Array({ maxLength: 2 }),
    lease: fc.oneof(...someLeases),
    ...change,
  }),
  fc.record({ type: fc.constant("delete" as const), ...change }),
);
const step: fc.Arbitrary<Step> = fc.record({
  command: commandOf(others),
  waitMs: fc.oneof(
    { weight: 20, arbitrary: fc.nat({ max: 12 }) },
    { weight: 1, arbitrary: fc.constantFrom(RESPONSE_TTL_MS, RESPONSE_TTL_MS + 1) },
  ),
  restarts: fc.integer({ min: 0, max: 9 }).map((roll) => roll === 0),
  purges: fc.boolean(),
});

/** Values as text, everywhere in a result. */
function valuesAsText(value: unknown): unknown {
  if (value instanceof Uint8Array) return byteString(value);
  if (Array.isArray(value)) return value.map(valuesAsText);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, valuesAsText(each)]),
  );
}

function eventsOf(store: KvStore): unknown[] {
  const from = Math.max(2, store.compactRevision);
  return [...expandChanges(store.changesFrom(from))].map(
    ({ modRevision: revision, key: name, stored, expired }) => {
      const type = stored !== null ? "put" : expired === true ? "expire" : "delete";
      return { revision, key: name, type };
    },
  );
}

/** Lists a lease's keys in pages of at most two. */
function keysOn(store: KvStore, lease: LeaseId): readonly Key[] {
  const found: Key[] = [];
  for (let pages = 0; pages < 1_000; pages++) {
    const limits = { after: found.at(-1) ?? null, entries: 2, bytes: 4 };
    const { keys, more } = store.leases.keysIn(lease, limits);
    found.push(...keys);
    if (!more) return found;
    expect(keys).not.toEqual([]);
  }
  throw new Error("paging through the keys of a lease does not end");
}

function expectEqual(store: KvStore, model: FullModel, time: number): void {
  while (!store.settle());
  const keys = [...model.keys.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  expect(allAt(store, store.revision)).toEqual(keys);
  expect(eventsOf(store)).toEqual(model.events);
  expect(store.leases.size).toBe(model.leases.size);
  for (const lease of model.leases.values()) {
    const on = keys.filter((entry) => entry.lease === lease.id).map((entry) => entry.key);
    expect(store.leases.get(lease.id)).toEqual(isHidden(lease) ? null : lease);
    expect(keysOn(store, lease.id)).toEqual(on);
  }
  for (const entry of keys) {
    const lease = entry.lease ?? 0;
    expect(store.leases.findIncludingHidden(lease)).toEqual(model.leases.get(lease) ?? null);
  }
  const due = [...model.leases.values()]
    .filter(({ deadline }) => deadline <= time)
    .sort((a, b) => a.deadline - b.deadline || (a.id < b.id ? -1 : 1));
  const onDue = due.map(({ id }) => keys.filter(({ lease }) => lease === id).length || 1);
  const fits = (at: number) => onDue.slice(0, at + 1).reduce((sum, count) => sum + count, 0) <= 3;
  const first = due.filter((_, at) => at === 0 || fits(at));
  expect(store.leases.due(time, 3)).toEqual(first.map(({ id }) => id));
}

test("all commands match the model, with or without restores", async () => {
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 60, size: "max" }),
      fc.nat({ max: 3 }),
      fc.array(someQuery, { maxLength: 5 }),
      (steps, max, queries) => {
        const [model, plain] = [new FullModel(), new KvStore()];
        // In this store, a delete of more than `max` keys is one history change.
        let store = new KvStore(max);
        let time = 0;
        for (const { command, waitMs, restarts, purges } of steps) {
          time += waitMs;
          const bytes = encodeCommand(command);
          const expected = model.apply(command, time);
          expect(valuesAsText(plain.apply(bytes, time))).toEqual(expected);
          expect(valuesAsText(store.apply(bytes, time))).toEqual(expected);
          expect(store.digest).toBe(plain.digest);
          // Nodes purge at different times, which must not affect results.
          if (purges) store.purge(1e9);
          if (restarts) store = restore(new KvStore(max), chunksOf(store));
        }
        for (const each of [plain, store]) expectEqual(each, model, time);
        for (const { revision, ...query } of queries) {
          const at = Math.min(Math.max(revision ?? store.revision, model.oldest), store.revision);
          expect(valuesAsText(runQuery(store, at, query))).toEqual(
            model.query({ ...query, revision: at }),
          );
        }
        expect(store.historyBytes).toBe(plain.historyBytes);
        for (
          let at = Math.max(store.compactRevision, store.revision - 60);
          at <= store.revision;
          at++
        ) {
          expect(allAt(store, at)).toEqual(allAt(plain, at));
        }
        expect(sums(chunksOf(store))).toEqual(sums(chunksOf(plain)));
      },
    ),
    { numRuns: sized(200, 400) },
  );
});

test("commands with extreme numbers apply, and survive a snapshot", () => {
  const max = Number.MAX_SAFE_INTEGER;
  const store = new KvStore();
  const lease = { kind: "ttl", ttlMs: max } as const;
  const forEver = { ...put("k", "v"), lease } as Command;
  apply(store, { type: "clock" }, { type: "grant", id: max, ttlMs: max }, forEver, compact(max));
  apply(store, { type: "renew", ids: [max] }, { type: "grant", id: 0, ttlMs: 0 });
  expect(store.leases.findIncludingHidden(store.get(key("k"))?.lease ?? 0)?.deadline).toBe(max);
  expect(store.leases.get(max)?.deadline).toBe(max);
  const nothing = { type: "delete", key: key("z"), end: key("a"), returnPrevious: true } as const;
  const all = { ...nothing, key: key(""), end: null };
  const result = apply(store, { type: "txn", compares: [], success: [nothing, all], failure: [] });
  expect(result).toMatchObject({ ok: true, txn: { results: [{ deleted: 0 }, { deleted: 1 }] } });
  expect(restored(chunksOf(store)).digest).toBe(store.digest);
});
