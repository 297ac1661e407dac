/** Slab allocation: fragmentation stays bounded, and moving values does not affect readers. */
import { expect, test } from "vitest";
import { encodeCommand } from "../../../../src/core/kv/commands/command.ts";
import { Keyspace } from "../../../../src/core/kv/mvcc/keyspace.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import {
  SlabStore,
  UNUSED_BYTES_MIN,
  UNUSED_RATIO_MAX,
} from "../../../../src/core/kv/mvcc/slab-store.ts";
import { valueOf } from "../../../../src/core/kv/mvcc/version.ts";
import { BytePool, byteString } from "../../../../src/lib/bytes.ts";
import { Prng } from "../../../support/prng.ts";
import { apply, chunksOf, key, put, restored, sums } from "../fixtures.ts";

const MIB = 1024 * 1024;
const KEY_FIELD = 2;

/** A keyspace whose values arrive as in the log: in shared buffers, with other bytes between. */
class Filled {
  readonly keyspace = new Keyspace();
  readonly expected = new Map<string, { length: number; byte: number }>();
  readonly #pool = new BytePool(MIB);

  get slabs(): SlabStore {
    return this.keyspace["rows"].slabs;
  }

  put(name: string, length: number): void {
    const { keyspace } = this;
    const revision = keyspace.revision + 1;
    const value = this.#pool.take(length + 100).subarray(100);
    keyspace.put(key(name), value.fill(revision % 251), { revision, lease: undefined });
    this.expected.set(name, { length, byte: revision % 251 });
  }

  /** Compacts all history, and purges it in the batch size that commands use. */
  compact(): void {
    this.put(`last/${this.keyspace.revision}`, 1);
    this.keyspace.compact(this.keyspace.revision);
    while (this.keyspace.purge(32) === 32);
  }

  /** Checks the values, and the memory that they really keep alive. */
  check(): void {
    const buffers = new Set<ArrayBufferLike>();
    let used = 0;
    for (const [name, { length, byte }] of this.expected) {
      const value = valueOf(this.keyspace.get(key(name)));
      if (!Buffer.alloc(length, byte).equals(value)) throw new Error(`${name} has changed`);
      const row = this.keyspace.index.newestRowOf(key(name));
      buffers.add(value.buffer).add(this.keyspace["rows"]["bytesAt"](row, KEY_FIELD).slab.buffer);
      used += name.length + length;
    }
    const held = [...buffers].reduce((sum, buffer) => sum + buffer.byteLength, 0);
    expect(this.slabs).toMatchObject({ usedBytes: used, slabBytes: held });
    expect(held - used).toBeLessThanOrEqual(Math.max(UNUSED_BYTES_MIN, used * UNUSED_RATIO_MAX));
    expect(buffers.size).toBeLessThan(this.expected.size / 8);
  }
}

test("unused memory stays bounded under random overwrites of any size", () => {
  const random = new Prng("overwrites");
  const filled = new Filled();
  for (let round = 0; round < 6; round++) {
    for (let count = 0; count < 1_500; count++) {
      const length = random.chance(1) ? 100_000 : random.pick([20, 129, 900, 4096, 30_000]);
      filled.put(`key/${random.below(2_000)}`, length);
    }
    filled.compact();
    filled.check();
  }
});

test("deleting a range frees its slabs, and defragments the surviving values", () => {
  const filled = new Filled();
  for (let at = 0; at < 4_000; at++) filled.put(`${at % 20 === 0 ? "kept" : "gone"}/${at}`, 4096);
  const { keyspace } = filled;
  const before = keyspace.get(key("gone/1"));
  const view = valueOf(keyspace.get(key("kept/0")));
  const [deleted, moved] = [byteString(valueOf(before)), byteString(view)];
  const range = { start: key("gone/"), end: key("gone0"), lease: null };
  keyspace.deleteRange(range, { revision: keyspace.revision + 1, expired: false });
  for (const name of filled.expected.keys()) if (name < "k") filled.expected.delete(name);
  filled.compact();
  filled.check();
  // A response or a watch may still hold these views.
  expect(valueOf(keyspace.get(key("kept/0"))).buffer).not.toBe(view.buffer);
  expect([byteString(valueOf(before)), byteString(view)]).toEqual([deleted, moved]);
});

test("a value reused by a later put is released only with its last version", () => {
  const filled = new Filled();
  filled.put("a", 4096);
  const { keyspace } = filled;
  keyspace.put(key("a"), keyspace.get(key("a")).stored, { revision: 3, lease: undefined });
  filled.compact();
  const others = "last/3".length + 1;
  expect(filled.slabs.usedBytes).toBe(1 + 4096 + others);
  expect(valueOf(keyspace.get(key("a")))).toEqual(new Uint8Array(4096).fill(2));
  filled.put("a", 1);
  filled.compact();
  expect(filled.slabs.slabBytes).toBeLessThan(MIB);
});

test("a large value in a large buffer is stored without a copy, and others are copied", () => {
  const slabs = new SlabStore();
  const [large, small] = [new Uint8Array(MIB), new Uint8Array(5000)];
  const bufferOf = (value: Uint8Array) => slabs.keep(value).bytes.buffer;
  expect(bufferOf(large.subarray(10, 4000))).toBe(large.buffer);
  expect(bufferOf(large.subarray(5000, 5200))).not.toBe(large.buffer);
  expect(bufferOf(small.subarray(10, 4000))).not.toBe(small.buffer);
});

test("a command's result does not keep a slab in memory", () => {
  const store = new KvStore();
  const value = "v".repeat(2000);
  apply(store, put("a", value), put("b", value));
  const get = { type: "get", key: key("b"), limit: 0, keysOnly: false, countOnly: false };
  const txn = { type: "txn", compares: [], success: [get], failure: [] };
  const found = store.apply(encodeCommand(txn), 10).txn.results[0].items[0];
  for (const each of [found, apply(store, put("a", "other")).previous]) {
    expect([byteString(each.value), each.value.buffer.byteLength]).toEqual([value, 2000]);
  }
});

test("a cleared store can be restored from a snapshot", () => {
  const source = new KvStore();
  apply(source, put("a", "1".repeat(5000)), put("b", "2".repeat(200)), put("a", "3"));
  const chunks = chunksOf(source);
  const store = restored(chunks);
  store.clear();
  expect(store.heldBytes).toBe(0);
  const restorer = store.restorer();
  for (const chunk of chunks) restorer.feed(chunk);
  restorer.commit();
  expect(sums(chunksOf(store))).toEqual(sums(chunks));
});

test("values are not copied out of buffers that the log still holds", () => {
  const filled = new Filled();
  const values = filled.slabs;
  values.onLogCompacted();
  for (let count = 0; count < 2_000; count++) filled.put(`key/${count}`, 15_000);
  for (let count = 0; count < 2_000; count += 2) filled.put(`key/${count}`, 15_000);
  const { slabBytes } = values;
  filled.compact();
  expect(values.slabBytes).toBeGreaterThanOrEqual(slabBytes);
  values.onLogCompacted();
  filled.compact();
  expect(values.slabBytes).toBeLessThan(slabBytes);
  filled.check();
});
