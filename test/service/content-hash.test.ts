/** The content hash depends only on the keys at its revision. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { byteStringToBytes } from "../../src/lib/bytes.ts";
import { keyFromBytes } from "../../src/core/kv/mvcc/key.ts";
import type { Command } from "../../src/core/kv/commands/command.ts";
import type { Page, IncrementalRead } from "../../src/core/kv/mvcc/range.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { ContentHash } from "../../src/service/content-hash.nodejs.ts";
import { apply, chunksOf, compact, del, put, restored } from "../core/kv/fixtures.ts";

/** Runs all slices, and calls `between` after each but the last. */
function run<Result>(slices: IncrementalRead<Result>, between = () => {}): Result {
  for (;;) {
    const step = slices.next();
    if (step.done === true) return step.value;
    between();
  }
}

function hashOf(store: KvStore, revision = store.revision, between?: () => void): string {
  const hash = new ContentHash();
  run(
    store.readAll(revision, (page) => hash.add(page)),
    between,
  );
  return hash.finish();
}

function plainPut(name: string, value: string) {
  const key = keyFromBytes(byteStringToBytes(name));
  const bare = { key, value: byteStringToBytes(value), conditions: [], returnPrevious: false };
  return { type: "put", ...bare } as const;
}

const names = ["a", "b", "\u00ff", "a/long/name"];
const anyCommand: fc.Arbitrary<Command> = fc
  .oneof(
    { arbitrary: fc.tuple(fc.constantFrom(...names), fc.string()), weight: 3 },
    { arbitrary: fc.constantFrom(...names), weight: 1 },
  )
  .map((drawn) =>
    typeof drawn === "string"
      ? del(drawn)
      : put(drawn[0], Buffer.from(drawn[1]).toString("latin1")),
  );

describe("the hash of a revision", () => {
  test("is unchanged by later writes, compaction and restore", async () => {
    await fc.assert(
      fc.property(fc.array(anyCommand, { minLength: 1 }), fc.array(anyCommand), (first, then) => {
        const store = new KvStore();
        for (const command of first) apply(store, command);
        const { revision } = store;
        const hash = hashOf(store);
        for (const command of then) apply(store, command);
        expect(hashOf(store, revision)).toBe(hash);
        expect(hashOf(restored(chunksOf(store)), revision)).toBe(hash);
        if (revision > 1) apply(store, compact(revision));
        expect(hashOf(store, revision)).toBe(hash);
      }),
    );
  });

  test("changes with any key, value or metadata", () => {
    const histories: Command[][] = [
      [],
      [put("k", "v")],
      [put("k", "w")],
      [put("l", "v")],
      [put("kv", "")],
      [put("k", "v"), put("k", "v")],
      [put("x", ""), del("x"), put("k", "v")],
      [put("k", "v"), put("l", "")],
      [
        { type: "grant", id: 7, ttlMs: 1_000 },
        { ...plainPut("k", "v"), lease: { kind: "lease", id: 7 } },
      ],
    ];
    const hashes = histories.map((commands) => {
      const store = new KvStore();
      for (const command of commands) apply(store, command);
      return hashOf(store);
    });
    expect(new Set(hashes).size).toBe(histories.length);
    for (const hash of hashes) expect(hash).toMatch(/^[0-9a-f]{64}$/);
  });

  test("is unaffected by concurrent writes and compactions", () => {
    const store = new KvStore();
    for (let at = 0; at < 2_000; at++) apply(store, put(`k${at}`, "x".repeat(600)));
    const { revision } = store;
    const hash = hashOf(store);
    let count = 0;
    // Enough writes to purge all compacted versions, except those that the read still needs.
    const writeAndCompact = () => {
      for (const end = count + 100; count < end; count++) {
        apply(store, put(`k${count % 2_000}`, "other"), compact(store.revision + 1));
      }
    };
    expect(hashOf(store, revision, writeAndCompact)).toBe(hash);
    expect(count).toBeGreaterThan(500);
    expect(store.compactRevision).toBeGreaterThan(revision);
    expect(hashOf(store)).not.toBe(hash);
  });

  test("reads every key once, in bytewise order, in bounded pages", () => {
    const store = new KvStore();
    for (let at = 0; at < 700; at++) apply(store, put(`${at}`, "v"));
    apply(store, put("large", "x".repeat(1_000_000)));
    const pages: Page[] = [];
    run(store.readAll(store.revision, (page) => pages.push(page)));
    const keys = pages.flatMap(({ items }) => items.map(({ key }) => key));
    expect(keys).toEqual([...keys].sort());
    expect(new Set(keys).size).toBe(701);
    const sizes = pages.map(({ items }) =>
      items.reduce((sum, one) => sum + (one.value?.length ?? 0), 0),
    );
    expect(Math.max(...pages.map(({ items }) => items.length))).toBeLessThanOrEqual(256);
    expect(sizes.filter((size) => size > 262_144)).toEqual([1_000_000]);
  });
});
