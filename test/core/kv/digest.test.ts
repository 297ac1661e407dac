/** The running hash over commands, and the digests of key pages. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { ByteReader, ByteWriter, byteStringToBytes } from "../../../src/lib/bytes.ts";
import {
  checkpointFor,
  CHECKPOINT_INTERVAL,
  CHECKPOINTS_MAX,
} from "../../../src/core/kv/state-hash.ts";
import { decodeDigest, Digest, encodeDigest } from "../../../src/core/kv/digest.ts";
import { digestOfPage } from "../../../src/core/kv/digest.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import type { Version } from "../../../src/core/kv/mvcc/version.ts";
import { apply, chunksOf, compact, del, key, pageQuery, put, restored } from "./fixtures.ts";
import { corruptStore } from "./corrupt-store.ts";

function digestOf(...parts: readonly Uint8Array[]): string {
  const digest = new Digest();
  for (const part of parts) digest.bytes(part);
  return digest.text;
}

/** Two stores with the same keys, a compaction, and a deleted key. */
function identicalStores(): readonly [KvStore, KvStore] {
  const make = () => {
    const store = new KvStore();
    for (let i = 0; i < 40; i++) apply(store, put(`key/${i % 20}`, `value ${i}`));
    // This key lies between two pages, and only some nodes have purged it.
    apply(store, del("key/16"), put("large", "L".repeat(5_000)), compact(20));
    return store;
  };
  return [make(), make()];
}

describe("a digest", () => {
  test("changes with any flipped bit, at any length", () => {
    for (const length of [1, 2, 3, 4, 5, 31, 32, 255, 256, 257, 1_000]) {
      const bytes = new Uint8Array(length).map((_, at) => at * 7);
      const found = new Set([digestOf(bytes)]);
      for (let bit = 0; bit < 8 * length; bit++) {
        const flipped = bytes.slice();
        flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit % 8));
        found.add(digestOf(flipped));
      }
      expect(found.size).toBe(8 * length + 1);
    }
  });

  test("depends on the order and the boundaries of its inputs", () => {
    const [a, b] = [byteStringToBytes("abc"), byteStringToBytes("def")];
    const all = [
      digestOf(a, b),
      digestOf(b, a),
      digestOf(byteStringToBytes("abcdef")),
      digestOf(a),
    ];
    all.push(
      digestOf(a, b, new Uint8Array()),
      digestOf(a, byteStringToBytes("de"), byteStringToBytes("f")),
    );
    expect(new Set(all).size).toBe(all.length);
  });

  test("stays different from another digest after both get the same input", async () => {
    const number = fc.maxSafeNat();
    await fc.assert(
      fc.property(number, number, fc.array(number, { maxLength: 20 }), (one, other, more) => {
        const digests = [one, other].map((first) => {
          const digest = new Digest();
          for (const each of [first, ...more]) digest.number(each);
          return digest.text;
        });
        expect(digests[0] === digests[1]).toBe(one === other);
      }),
    );
  });

  test("round-trips through its encoding", () => {
    const digest = new Digest();
    digest.bytes(byteStringToBytes("anything"));
    const out = new ByteWriter();
    encodeDigest(out, digest);
    expect(decodeDigest(new ByteReader(out.finish())).text).toBe(digest.text);
  });

  test("is stable across machines and versions", () => {
    const digest = new Digest();
    digest.number(2 ** 53 - 1);
    digest.bytes(byteStringToBytes("Quorate"));
    digest.bytes(new Uint8Array(1_000).fill(0xff));
    expect(digest.text).toBe("d7d9051d7d2ff193");
  });
});

describe("the state hash", () => {
  test("is equal after equal commands, and can be looked up for recent commands", () => {
    const [one, other] = identicalStores();
    expect(one.commands).toBe(43);
    expect(other.digest).toBe(one.digest);
    const places = Array.from({ length: one.commands + 1 }, (_, place) => place);
    const chains = places.map((place) => one.digestAt(place));
    expect(new Set(chains).size).toBe(places.length);
    expect(places.map((place) => other.digestAt(place))).toEqual(chains);
    expect(one.digestAt(one.commands + 1)).toBeNull();
  });

  test.each<[string, Partial<Version>]>([
    ["version", { version: 9 }],
    ["create revision", { createRevision: 3 }],
    ["value length", { stored: "value 13 and more" }],
  ])("diverges at the next write to a key with a corrupted %s", (_what, change) => {
    const [one, other] = identicalStores();
    corruptStore(other, "key/13", change);
    expect(other.digest).toBe(one.digest);
    for (const store of [one, other]) apply(store, put("key/13", "next"));
    expect(other.digest).not.toBe(one.digest);
    for (const store of [one, other]) apply(store, put("elsewhere", "more"), del("key/13"));
    expect(other.digest).not.toBe(one.digest);
  });

  test("diverges at the next command after a key is lost", () => {
    const [one, other] = identicalStores();
    const live = other["keyspace"]["index"]["live"];
    expect(live.delete(key("key/13"))).toBe(true);
    for (const store of [one, other]) apply(store, put("elsewhere", "more"));
    expect(other.digest).not.toBe(one.digest);
  });

  test("is unaffected by a snapshot and restore", () => {
    const [one, other] = identicalStores();
    const again = restored(chunksOf(other));
    expect([again.commands, again.digest]).toEqual([one.commands, one.digest]);
    expect(again.digestAt(one.commands)).toBe(one.digest);
    expect(again.digestAt(one.commands - 1)).toBeNull();
    for (const store of [one, again]) apply(store, put("key/1", "next"), del("key/2"));
    expect(again.digest).toBe(one.digest);
  });

  test("in a snapshot excludes writes made after the state was frozen", () => {
    const [one, other] = identicalStores();
    const frozen = other.freeze();
    apply(other, put("key/1", "later"));
    const chunks = [...{ [Symbol.iterator]: () => frozen.chunks() }].filter((c) => c.length > 0);
    frozen.release();
    expect(restored(chunks).digest).toBe(one.digest);
  });

  test("is retained for recent commands, and for longer at checkpoints", () => {
    const store = new KvStore();
    const count = 3 * CHECKPOINTS_MAX + 7;
    for (let i = 0; i < count; i++) apply(store, put("k", "v"));
    const known = (place: number) => store.digestAt(place) !== null;
    expect(known(count - CHECKPOINTS_MAX + 1)).toBe(true);
    expect(known(count - CHECKPOINTS_MAX)).toBe(false);
    for (let place = 0; place < count; place += CHECKPOINT_INTERVAL)
      expect(known(place)).toBe(true);
  });

  test("is still retained at the checkpoint chosen for a comparison", () => {
    const store = new KvStore();
    for (let now = 1; now <= 4 * CHECKPOINTS_MAX; now++) {
      apply(store, put("k", "v"));
      for (const behind of [0, 1, 100, 127, 128, 300, now]) {
        const place = checkpointFor(Math.max(0, now - behind), now);
        expect(place).toBeLessThanOrEqual(Math.max(0, now - behind));
        expect(store.digestAt(place)).not.toBeNull();
      }
    }
  });
});

describe("the digest of a page of keys", () => {
  const pageAt = (store: KvStore, start: string, revision: number) => {
    const slices = store.readPage(pageQuery({ key: key(start), limit: 8 }), revision, 6_000);
    let step = slices.next();
    while (step.done !== true) step = slices.next();
    return step.value;
  };
  /** Returns the digests of all pages. */
  const walk = (store: KvStore, revision: number): readonly string[] => {
    const digests: string[] = [];
    for (let start: string | null = ""; start !== null; ) {
      const page = pageAt(store, start, revision);
      digests.push(digestOfPage(page));
      start = page.next;
    }
    return digests;
  };

  test("is equal on all nodes, and unaffected by later writes", () => {
    const [one, other] = identicalStores();
    const { revision } = one;
    const before = walk(one, revision);
    expect(before.length).toBeGreaterThan(2);
    apply(other, put("key/3", "later"), put("key/new", "later"), del("key/4"), compact(revision));
    for (let i = 0; i < 50; i++) apply(other, put("key/5", String(i)));
    expect(walk(other, revision)).toEqual(before);
    expect(walk(restored(chunksOf(one)), revision)).toEqual(before);
  });

  test("does not depend on where the next page begins, which differs between versions", () => {
    const [store] = identicalStores();
    const page = pageAt(store, "", store.revision);
    expect(digestOfPage({ ...page, next: key("elsewhere") })).toBe(digestOfPage(page));
  });

  test.each<[string, Partial<Version>]>([
    ["value", { stored: "value 32" }],
    ["version", { version: 9 }],
    ["create revision", { createRevision: 3 }],
    ["lease", { lease: 12 }],
  ])("detects a corrupted %s in memory, without a write", (_what, change) => {
    const [one, other] = identicalStores();
    corruptStore(other, "key/13", change);
    expect(walk(other, other.revision)).not.toEqual(walk(one, one.revision));
  });
});
