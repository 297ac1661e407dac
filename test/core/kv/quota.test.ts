/** At the quota, commands that add data are refused, and all others succeed. */
import { describe, expect, test } from "vitest";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import {
  type Command,
  encodeCommand,
  type PlainCommand,
} from "../../../src/core/kv/commands/command.ts";
import type { LeaseChoice, Operation } from "../../../src/core/kv/commands/operation.ts";
import { RESPONSE_MIN_MS } from "../../../src/core/kv/idempotency.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { memoryInUse } from "../../support/memory-in-use.ts";
import { apply, chunksOf, key, put, restored } from "./fixtures.ts";

const MIB = 1024 * 1024;
const REFUSED = { ok: false, code: "NO_SPACE" };

function quota(bytes: number, isDiskLow = false): Command {
  return { type: "quota", bytes, isDiskLow };
}

function remove(name: string): PlainCommand {
  return { type: "delete", key: key(name), conditions: [], returnPrevious: false };
}

function putWith(name: string, value: string, lease: LeaseChoice): PlainCommand {
  const plain = { type: "put", key: key(name), value: byteStringToBytes(value) } as const;
  return { ...plain, conditions: [], returnPrevious: false, lease };
}

function txn(...success: readonly Operation[]): PlainCommand {
  return { type: "txn", compares: [], success, failure: [] };
}

/** A store at its quota, with a lease and a lock-like key with a TTL. */
function fullStore(isDiskLow = false): KvStore {
  const store = new KvStore();
  apply(store, { type: "grant", id: 7, ttlMs: 60_000 });
  apply(store, putWith("held", "owner", { kind: "ttl", ttlMs: 1_000 }));
  for (let i = 0; i < 100; i++) apply(store, put(`k${i}`, "v".repeat(1_000)));
  apply(store, quota(isDiskLow ? 100 * MIB : store.usedBytes, isDiskLow));
  return store;
}

describe.each([
  ["in memory", false],
  ["on disk", true],
])("with no space left %s", (_what, isDiskLow) => {
  const increment = { type: "increment", key: key("n"), by: 1, initial: 0 } as const;
  const add = {
    type: "put",
    key: key("new"),
    value: byteStringToBytes("v"),
    returnPrevious: false,
  } as const;
  const inner = { type: "txn", compares: [], success: [], failure: [increment] } as const;

  test.each<[string, Command]>([
    ["a put", put("new", "v")],
    ["an overwrite", put("k1", "v")],
    ["an increment", txn(increment)],
    ["a transaction with a put", txn({ ...add, lease: { kind: "none" } })],
    ["a transaction with a write in its failure branch", txn(inner)],
    ["a lease grant", { type: "grant", id: 0, ttlMs: 1_000 }],
    ["a put with an idempotency key", { type: "once", key: "i", command: put("k", "v") as never }],
  ])("%s is refused, and changes nothing", (_name, command) => {
    const store = fullStore(isDiskLow);
    const { revision, usedBytes } = store;
    expect(store.hasRoom(encodeCommand(command))).toBe(false);
    expect(apply(store, command)).toMatchObject({ ...REFUSED, revision });
    expect([store.revision, store.usedBytes]).toEqual([revision, usedBytes]);
  });

  const range = { type: "delete", key: key("k"), end: key("l"), returnPrevious: false } as const;
  test.each<[string, Command]>([
    ["a delete", remove("k1")],
    ["a delete with an idempotency key", { type: "once", key: "i", command: remove("k1") }],
    ["a range delete", txn(range)],
    ["a compaction", { type: "compact", revision: 50 }],
    ["a lease renewal", { type: "renew", ids: [7] }],
    ["the renewal of a lock", putWith("held", "owner", { kind: "ttl", ttlMs: 9_000 })],
    ["a lease revocation", { type: "revoke", id: 7 }],
    ["a lease expiry", { type: "expire", ids: [7] }],
    ["a clock command", { type: "clock" }],
  ])("%s succeeds", (_name, command) => {
    const store = fullStore(isDiskLow);
    expect(store.hasRoom(encodeCommand(command))).toBe(true);
    expect(apply(store, command)).toMatchObject({ ok: true });
  });

  test("a store restored from a snapshot also refuses writes until the quota is raised", () => {
    const store = fullStore(isDiskLow);
    const other = restored(chunksOf(store));
    expect([other.quota, other.usedBytes]).toEqual([store.quota, store.usedBytes]);
    for (const each of [store, other]) {
      expect(apply(each, put("new", "v"))).toMatchObject(REFUSED);
      apply(each, quota(100 * MIB));
      expect(apply(each, put("new", "v"))).toMatchObject({ ok: true });
    }
    expect(other.digest).toBe(store.digest);
  });
});

test("deletes free space immediately, even with an idempotency key", () => {
  const store = new KvStore();
  apply(store, quota(4 * MIB));
  let count = 0;
  while (apply(store, put(`k${count}`, "v".repeat(50_000))).ok) count += 1;
  expect(count).toBeGreaterThan(80);
  for (let i = 0; i < 10; i++) {
    apply(store, { type: "once", key: `i${i}`, command: remove(`k${i}`) });
    expect(apply(store, put(`n${i}`, "v".repeat(50_000)))).toMatchObject({ ok: true });
  }
});

test("history is trimmed, so a large key can be overwritten indefinitely", () => {
  const store = new KvStore();
  apply(store, quota(8 * MIB));
  for (let i = 0; i < 100; i++) {
    expect(apply(store, put("hot", "v".repeat(MIB)))).toMatchObject({ ok: true });
    expect(store.usedBytes + store.historyBytes).toBeLessThan(6 * MIB);
  }
  expect(store.problemAt(store.revision - 1)).toBeNull();
});

describe("with keepsHistory, history", () => {
  const keeping = { type: "quota", bytes: MIB, isDiskLow: false, keepsHistory: true } as const;
  const overwrite = put("hot", "v".repeat(100_000));

  test("fills the quota until a client compacts it, also after a restore", () => {
    const store = new KvStore();
    apply(store, keeping);
    const accepted = Array.from({ length: 20 }, () => apply(store, overwrite).ok).filter(Boolean);
    expect(accepted).toHaveLength(10);
    for (const each of [restored(chunksOf(store)), store]) {
      apply(each, remove("hot"));
      expect(apply(each, overwrite)).toMatchObject(REFUSED);
      expect(each.compactRevision).toBe(0);
      apply(each, { type: "compact", revision: each.revision });
      expect(apply(each, overwrite)).toMatchObject({ ok: true });
    }
  });

  test("is freed by deleting all keys and compacting", () => {
    const store = new KvStore();
    apply(store, keeping);
    for (let at = 0; apply(store, put(`k${at}`, "v".repeat(100_000))).ok; at++);
    apply(store, txn({ type: "delete", key: key("k"), end: null, returnPrevious: false }));
    const { revision } = store;
    apply(store, { type: "compact", revision });
    for (let i = 0; i < 10; i++) expect(apply(store, overwrite)).toMatchObject({ ok: true });
    expect(store.compactRevision).toBe(revision);
  });

  test("stays bounded even though lock renewals bypass the quota", () => {
    const store = new KvStore();
    apply(store, keeping);
    const renewal = putWith("held", "v".repeat(4_000), { kind: "ttl", ttlMs: 1e6 });
    for (let i = 0; i < 1_000; i++) expect(apply(store, renewal)).toMatchObject({ ok: true });
    expect(store.historyBytes).toBeLessThan(2.2 * MIB);
  });
});

test("etcd's accounting counts 36 bytes per version and 28 per lease, even after a restore", () => {
  const store = new KvStore(2);
  apply(store, { type: "format", format: 4 });
  apply(store, { ...quota(MIB), keepsHistory: true, countsLikeEtcd: true });
  const expectUsed = (bytes) => {
    expect([store.usedBytes, restored(chunksOf(store)).usedBytes]).toEqual([bytes, bytes]);
  };
  apply(store, { type: "grant", id: 7, ttlMs: 60_000 });
  for (const name of ["a", "a", "b1", "b2", "b3"]) apply(store, put(name, "v"));
  expectUsed(28 + 2 * 38 + 3 * 39);
  apply(store, remove("a"));
  apply(store, txn({ type: "delete", key: key("b"), end: null, returnPrevious: false }));
  expectUsed(28 + 2 * 38 + 3 * 39 + 4 * 36);
  apply(store, { type: "compact", revision: store.revision - 1 });
  expectUsed(28 + 3 * 39 + 3 * 36);
  apply(store, put("c", "v"));
  apply(store, { type: "compact", revision: store.revision });
  store.purge(100);
  expectUsed(28 + 38);
});

test("a bulk delete of keys with TTLs frees space immediately", () => {
  const store = new KvStore(10);
  for (let at = 0; at < 100; at++) apply(store, putWith(`k${at}`, "", { kind: "ttl", ttlMs: 1e6 }));
  apply(store, quota(store.usedBytes));
  const all = { type: "delete", key: key("k"), end: null, returnPrevious: false } as const;
  apply(store, txn(all));
  const next = put("new", "v".repeat(30_000));
  expect(store.hasRoom(encodeCommand(next))).toBe(true);
  expect(apply(store, next)).toMatchObject({ ok: true });
});

test("the history of a bulk delete is trimmed too", () => {
  const store = new KvStore();
  apply(store, quota(4 * MIB));
  for (const round of ["a", "b"]) {
    for (let at = 0; apply(store, put(`${round}${at}`, "v".repeat(10_000))).ok; at++);
    const all = { type: "delete", key: key("a"), end: null, returnPrevious: false } as const;
    if (round === "a") apply(store, txn(all));
  }
  // The snapshot's size stands in for the memory in use.
  const bytes = chunksOf(store).reduce((sum, chunk) => sum + chunk.length, 0);
  expect(bytes).toBeLessThan(5 * MIB);
});

test("a full store still keeps some history", () => {
  const store = fullStore();
  const { revision } = store;
  apply(store, remove("k1"));
  expect(store.problemAt(revision)).toBeNull();
});

test("a restored store trims the same history, whether or not the original has purged", () => {
  const store = new KvStore();
  apply(store, quota(100_000));
  const fill = (each: KvStore, at: number) => {
    return apply(each, at % 7 === 6 ? remove(`k${at % 5}`) : put(`k${at % 5}`, "v".repeat(5_000)));
  };
  for (let at = 0; at < 100; at++) fill(store, at);
  const other = restored(chunksOf(store));
  for (let at = 0; at < 100; at++) {
    expect(fill(other, at)).toEqual(fill(store, at));
    expect(other.compactRevision).toBe(store.compactRevision);
    if (at % 10 === 0) store.purge(50);
  }
  expect(other.digest).toBe(store.digest);
  expect(store.compactRevision).toBeGreaterThan(150);
});

test("the response cache has its own limit, and frees space after a minute", () => {
  const store = new KvStore();
  apply(store, quota(MIB));
  const putOnce = (at: number, time: number) => {
    const command: Command = {
      type: "once",
      key: `i${at}`,
      command: put("k", "v") as PlainCommand,
    };
    return store.apply(encodeCommand(command), time);
  };
  let count = 0;
  while (putOnce(count, 1).ok) count += 1;
  expect(count).toBeGreaterThan(500);
  expect(putOnce(count, 1)).toMatchObject({ code: "TOO_MANY_REPLIES" });
  expect(store.apply(encodeCommand(put("plain", "v")), 1)).toMatchObject({ ok: true });
  expect(putOnce(count, 2 + RESPONSE_MIN_MS)).toMatchObject({ ok: true });
});

test("a long leased key takes about twice its estimated size, also after a restore", () => {
  const store = new KvStore();
  apply(store, { type: "grant", id: 1, ttlMs: 1e9 });
  const empty = memoryInUse();
  for (let at = 0; at < 1_000; at++) {
    const name = `${at}`.padEnd(4_000, "k");
    apply(store, { ...put(name, ""), lease: { kind: "lease", id: 1 } } as Command);
  }
  const filled = memoryInUse();
  // In a function of its own, so that the stack does not keep the chunks.
  const other = (() => restored(chunksOf(store)))();
  const both = memoryInUse();
  // The slab and the lease each hold the key.
  for (const bytes of [filled - empty, both - filled]) {
    expect(bytes / store.usedBytes).toBeLessThan(2.5);
  }
  expect(other.usedBytes).toBe(store.usedBytes);
});
