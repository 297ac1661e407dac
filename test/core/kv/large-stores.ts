/**
 * Operations on large stores, as the steps that a node runs without yielding to the event loop.
 * Tests count the work of each step, and the benchmark times it.
 */
import { assert } from "../../../src/lib/assert.ts";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import { type Command, encodeCommand, LEASES_MAX } from "../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { EXPIRED_KEYS_MAX } from "../../../src/service/leases.ts";
import { compact, del, key } from "./fixtures.ts";

/** Runs one step of the named kind, and may measure it. */
export type Meter = (kind: string, step: () => void) => void;

const TTL_MS = 10_000;
const VALUE = byteStringToBytes("a value of some 32 bytes in size");
const PUT = { type: "put", value: VALUE, conditions: [], returnPrevious: false } as const;

function apply(store: KvStore, command: Command, time = store.clusterTime): void {
  store.apply(encodeCommand(command), time);
}

/** Key names in scrambled order. */
function nameOf(at: number, count: number) {
  return key(`/registry/pods/${(at * 7_919) % count}`);
}

export function filled(count: number, value = VALUE): KvStore {
  const store = new KvStore();
  for (let at = 0; at < count; at++) apply(store, { ...PUT, key: nameOf(at, count), value }, at);
  return store;
}

const ALL = { key: key("/registry/"), end: key("/registry0") };

/** Deletes the keys of `filled`. */
export const DELETE_ALL: Command = {
  type: "txn",
  compares: [],
  success: [{ type: "delete", ...ALL, returnPrevious: false }],
  failure: [],
};

/** A transaction with one put, and `count` reads of all keys of `filled`. */
export function readsOfAll(count: number, { countOnly } = { countOnly: false }): Command {
  const lease = { kind: "none" } as const;
  const put = {
    type: "put",
    key: key("marker"),
    value: VALUE,
    lease,
    returnPrevious: false,
  } as const;
  const read = { type: "get", ...ALL, limit: 0, keysOnly: false, countOnly } as const;
  const success = [put, ...Array.from({ length: count }, () => read)];
  return { type: "txn", compares: [], success, failure: [] };
}

/** Takes a snapshot, and restores another store from it. */
function copy(store: KvStore, meter: Meter): void {
  meter("freeze", () => store.freeze().release());
  const frozen = store.freeze();
  const iterator = frozen.chunks();
  const chunks: Uint8Array[] = [];
  const state = { isDone: false };
  while (!state.isDone) {
    meter("encode a chunk", () => {
      const next = iterator.next();
      if (next.done === true) state.isDone = true;
      else if (next.value.length > 0) chunks.push(next.value);
    });
  }
  frozen.release();
  const other = new KvStore();
  const restorer = other.restorer();
  for (const chunk of chunks) meter("restore a chunk", () => restorer.feed(chunk));
  for (state.isDone = false; !state.isDone; ) {
    meter("index a slice", () => void (state.isDone = restorer.finishSlice()));
  }
  meter("finish a restore", () => restorer.commit());
  assert(other.digest === store.digest, "the restored store differs");
  assert(other.liveKeys === store.liveKeys, "keys were lost");
  assert(other.leases.size === store.leases.size, "leases were lost");
}

/** Snapshots before and after a compaction of everything. */
export function manyKeys(count: number, meter: Meter): void {
  const store = filled(count);
  copy(store, meter);
  meter("compact", () => apply(store, compact(store.revision)));
  for (let at = 0; at < 1_000; at++) meter("purge", () => apply(store, del("missing")));
  assert(store.historyBytes === 0, "history is left after the compaction");
  copy(store, meter);
}

/** Lists pages of one lease's keys, from various start keys. */
export function manyKeysOnOneLease(count: number, meter: Meter): void {
  const store = new KvStore();
  apply(store, { type: "grant", id: 1, ttlMs: TTL_MS });
  const lease = { kind: "lease", id: 1 } as const;
  for (let at = 0; at < count; at++) apply(store, { ...PUT, key: nameOf(at, count), lease });
  for (let at = 0; at < 10; at++) {
    meter("list a page", () => {
      const limits = { after: nameOf(at, count), entries: 1_000, bytes: 1e6 };
      assert(store.leases.keysIn(1, limits).keys.length > 0, "the page is empty");
    });
  }
  meter("list no keys", () => {
    const { keys, more } = store.leases.keysIn(1, { after: null, entries: 0, bytes: 1e6 });
    assert(keys.length === 0 && more, "a page with limit 0 must be empty and have more keys");
  });
}

/** Grants, renews, snapshots and expires leases, with an equal number of cached responses. */
export function manyLeases(count: number, meter: Meter, batch: number = LEASES_MAX): void {
  const store = new KvStore();
  for (let at = 0; at < count; at++) {
    meter("grant and put", () => {
      apply(store, { type: "grant", id: 0, ttlMs: TTL_MS }, at);
      apply(store, { ...PUT, key: key(`service/${at}`), lease: { kind: "lease", id: at + 1 } });
    });
    meter("cache a response", () => {
      apply(store, { type: "once", key: `request-${at}`, command: { type: "clock" } });
    });
  }
  for (let from = 0; from < count; from += batch) {
    const length = Math.min(batch, count - from);
    const ids = Array.from({ length }, (_, at) => from + at + 1);
    meter("renew", () => apply(store, { type: "renew", ids }, count));
  }
  assert(store.leases.due(count + TTL_MS - 1, 1).length === 0, "a lease was not renewed");
  copy(store, meter);
  const end = count + TTL_MS + 1;
  for (let from = 0; from < count; from += EXPIRED_KEYS_MAX) {
    meter("expire", () => {
      apply(store, { type: "expire", ids: store.leases.due(end, EXPIRED_KEYS_MAX) }, end);
    });
  }
  assert(store.leases.size === 0 && store.liveKeys === 0, "a lease has not expired");
}
