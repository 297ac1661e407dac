/** Snapshot files: their format, writing in slices, and retention. */
import { describe, expect, test } from "vitest";
import { asIndex, type SnapshotMeta } from "../../../src/core/raft/types.ts";
import {
  newestSnapshot,
  readSnapshotChunks,
  snapshotName,
  snapshotPosition,
} from "../../../src/core/storage/snapshot-files.ts";
import { SnapshotEncoder, SnapshotScanner } from "../../../src/core/storage/snapshot-format.ts";
import { SnapshotStore, SnapshotWriter } from "../../../src/core/storage/snapshots.ts";
import { SimDisk } from "../../verify/sim/disk.ts";
import { chunksOf, meta, openRig, DiskScheduler, saveNow, text } from "./fixtures.ts";

const MIB = 1024 * 1024;

function encode(at: SnapshotMeta, chunks: readonly string[]): Uint8Array {
  const encoder = new SnapshotEncoder(at);
  const parts = [encoder.header()];
  for (const chunk of chunks.map(text)) parts.push(encoder.chunkHead(chunk), chunk);
  return joined(...parts, encoder.end());
}

/** Concatenates into a plain Uint8Array, because `slice` on a Buffer would return a view. */
function joined(...parts: readonly Uint8Array[]): Uint8Array {
  return new Uint8Array(Buffer.concat(parts));
}

/** Pushes in pieces of `size` bytes. Throws MalformedError. */
function scan(bytes: Uint8Array, size: number = bytes.length) {
  const metas: SnapshotMeta[] = [];
  const chunks: string[] = [];
  const scanner = new SnapshotScanner({
    onMeta: (found) => metas.push(found),
    onChunk: (chunk) => chunks.push(new TextDecoder().decode(chunk)),
  });
  for (let at = 0; at < bytes.length; at += size) scanner.push(bytes.subarray(at, at + size));
  return { finished: scanner.finish(), metas, chunks };
}

describe("the snapshot file format", () => {
  const at = meta(7, 3);
  const bytes = encode(at, ["first", "second", "third chunk"]);

  test.each([1, 2, 7, 16, 64, 10_000])("can be read in pieces of %i bytes", (size) => {
    expect(scan(bytes, size)).toEqual({
      finished: at,
      metas: [at],
      chunks: ["first", "second", "third chunk"],
    });
  });

  test("allows a snapshot without chunks", () => {
    expect(scan(encode(at, []))).toEqual({ finished: at, metas: [at], chunks: [] });
  });

  test("detects every flipped bit, and never emits a damaged chunk", () => {
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const damaged = bytes.slice();
      damaged[bit >> 3] = (damaged[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      const emitted: string[] = [];
      const scanner = new SnapshotScanner({
        onChunk: (chunk) => emitted.push(new TextDecoder().decode(chunk)),
      });
      expect(() => {
        scanner.push(damaged);
        scanner.finish();
      }).toThrow(expect.objectContaining({ name: "MalformedError" }));
      expect(["first", "second", "third chunk"].slice(0, emitted.length)).toEqual(emitted);
    }
  });

  test("detects truncation and trailing bytes", () => {
    for (let length = 0; length < bytes.length; length++) {
      expect(() => scan(bytes.subarray(0, length), 8)).toThrow("the snapshot is not complete");
    }
    expect(() => scan(joined(bytes, text("x")))).toThrow("bytes after the end");
  });

  test("detects missing, reordered and foreign chunks", () => {
    const head = new SnapshotEncoder(at).header().length;
    const [a, b] = [8 + 5, 8 + 6];
    const [first, second] = [
      bytes.subarray(head, head + a),
      bytes.subarray(head + a, head + a + b),
    ];
    const rest = bytes.subarray(head + a + b);
    const header = bytes.subarray(0, head);
    expect(() => scan(joined(header, first, rest))).toThrow("chunks are missing");
    const wrong = "the chunks are not the right ones";
    expect(() => scan(joined(header, second, first, rest))).toThrow(wrong);
    const otherHeader = new SnapshotEncoder(meta(8, 3)).header();
    expect(() => scan(joined(otherHeader, first, second, rest))).toThrow(wrong);
  });
});

test("snapshot file names encode the index and term", () => {
  const name = snapshotName(meta(42, 1234));
  expect(name).toBe("snapshot-0000000000000042-1234.snap");
  expect(snapshotPosition(name)).toEqual({ index: 42, term: 1234 });
  expect(snapshotPosition(`${name}.tmp`)).toBeNull();
  expect(snapshotPosition("snapshot-42-1.snap")).toBeNull();
});

describe("writing a snapshot", () => {
  test("skips empty chunks", () => {
    const rig = openRig();
    rig.scheduler.settle();
    const pauses = Array.from({ length: 20 }, () => "");
    saveNow(rig, meta(7, 3), [...pauses, "first", "", "second", ...pauses]);
    expect(chunksOf(rig.disk, snapshotName(meta(7, 3)))).toEqual(["first", "second"]);
  });

  /** Chunks of 256 KiB, each counted when it is made. */
  function* chunksMade(count: number, made: { count: number }): Generator<Uint8Array> {
    for (let i = 0; i < count; i++) {
      made.count++;
      yield new Uint8Array(MIB / 4).fill(i + 1);
    }
  }

  test("encodes the next slice only when the previous one is durable", () => {
    const scheduler = new DiskScheduler();
    const disk = new SimDisk(scheduler.schedule);
    const made = { count: 0 };
    const writer = new SnapshotWriter(disk, "x.tmp", {
      meta: meta(1, 1),
      chunks: chunksMade(10, made),
    });
    let bytes: number | null = null;
    writer.start((length) => {
      bytes = length;
    });
    expect(made.count).toBe(4);
    expect(scheduler.waiting.length).toBe(1);
    scheduler.step();
    expect(made.count).toBe(8);
    scheduler.settle();
    expect(made.count).toBe(10);
    expect(bytes).toBe(disk.read("x.tmp").length);
    expect(scan(disk.read("x.tmp")).chunks.length).toBe(10);
  });

  test.each([
    ["even if the chunks are small", text("small"), 26],
    ["and doubles the limit after the first 2 MiB", new Uint8Array(32 * 1024), 16 + 5],
  ])("limits the chunks per write, %s", (_how, chunk, slices) => {
    const scheduler = new DiskScheduler();
    const disk = new SimDisk(scheduler.schedule);
    const chunks = Array.from({ length: 100 }, () => chunk).values();
    new SnapshotWriter(disk, "x.tmp", { meta: meta(1, 1), chunks }).start(() => {});
    scheduler.settle();
    expect(scheduler.began.length).toBe(slices);
  });

  test.each([
    ["up to 4 MiB if encoding is instant", 0, 16 + 2],
    ["up to the time limit", 1, 16 + 25],
  ])("writes more chunks at a time when it has a clock, %s", (_how, msPerChunk, slices) => {
    const scheduler = new DiskScheduler();
    const chunk = new Uint8Array(32 * 1024);
    let time = 0;
    function* chunks() {
      for (let count = 0; count < 260; count++, time += msPerChunk) yield chunk;
    }
    const source = { meta: meta(1, 1), chunks: chunks(), now: () => time };
    const disk = {
      tryAppend: (name, _parts, done) => scheduler.schedule({ name }, () => done(true)),
    };
    new SnapshotWriter(disk, "x.tmp", source).start(() => {});
    scheduler.settle();
    expect(scheduler.began.length).toBe(slices);
  });

  test("can be aborted, and leaves no file", () => {
    const scheduler = new DiskScheduler();
    const disk = new SimDisk(scheduler.schedule);
    const store = new SnapshotStore(disk, null, []);
    const source = { meta: meta(1, 1), chunks: chunksMade(10, { count: 0 }) };
    const writer = store.save(source, () => expect.fail("an aborted snapshot must not complete"));
    scheduler.step();
    expect(disk.list()).toEqual([`${snapshotName(meta(1, 1))}.1.tmp`]);
    writer.abort();
    scheduler.settle();
    expect(disk.list()).toEqual([]);
    expect(store.newest).toBeNull();
  });

  test("can be retried right after an abort", () => {
    const scheduler = new DiskScheduler();
    const disk = new SimDisk(scheduler.schedule);
    const store = new SnapshotStore(disk, null, []);
    const source = () => ({ meta: meta(1, 1), chunks: chunksMade(10, { count: 0 }) });
    const first = store.save(source(), () => expect.fail("an aborted snapshot must not complete"));
    first.abort();
    store.save(source(), () => {});
    scheduler.settle();
    expect(newestSnapshot(disk).newest).toEqual(store.newest);
    expect(store.newest?.meta.index).toBe(1);
  });

  test("uses the final file name only when complete", () => {
    const scheduler = new DiskScheduler();
    const disk = new SimDisk(scheduler.schedule);
    const store = new SnapshotStore(disk, null, []);
    let saved = 0;
    store.save({ meta: meta(5, 2), chunks: ["a", "b"].map(text).values() }, (file) => {
      saved++;
      expect(file).toEqual(store.newest);
    });
    expect(newestSnapshot(disk).newest).toBeNull();
    scheduler.settle();
    expect(saved).toBe(1);
    expect(newestSnapshot(disk).newest).toEqual(store.newest);
    expect(chunksOf(disk, snapshotName(meta(5, 2)))).toEqual(["a", "b"]);
  });
});

describe("the snapshot store", () => {
  function storeWith(...indexes: number[]) {
    const scheduler = new DiskScheduler();
    const disk = new SimDisk(scheduler.schedule);
    const store = new SnapshotStore(disk, null, []);
    const save = (index: number) => {
      store.save({ meta: meta(index, 1), chunks: [text("state")].values() }, () => {});
      scheduler.settle();
    };
    for (const index of indexes) save(index);
    return { disk, store, save };
  }
  const names = (...indexes: number[]) => indexes.map((index) => snapshotName(meta(index, 1)));

  test("keeps the two newest snapshots, and releases the log up to the older one", () => {
    const { disk, store, save } = storeWith();
    expect(store.releasable).toBe(asIndex(0));
    save(10);
    expect(store.releasable).toBe(asIndex(0));
    save(20);
    expect(store.releasable).toBe(asIndex(10));
    save(30);
    expect(store.releasable).toBe(asIndex(20));
    expect(disk.list()).toEqual(names(20, 30));
  });

  test("keeps the newest snapshot when an older one completes late", () => {
    const { disk, store } = storeWith(10, 30, 20);
    expect(store.newest?.meta.index).toBe(30);
    expect(store.releasable).toBe(asIndex(20));
    expect(disk.list()).toEqual(names(20, 30));
  });

  test("keeps a pinned snapshot until all pins are released", () => {
    const { disk, store, save } = storeWith(10);
    const [name = ""] = names(10);
    const unpins = [store.pin(name), store.pin(name)];
    save(20);
    save(30);
    expect(disk.list()).toEqual(names(10, 20, 30));
    expect(store.releasable).toBe(asIndex(20));
    unpins[0]?.();
    unpins[0]?.();
    expect(disk.list()).toEqual(names(10, 20, 30));
    unpins[1]?.();
    expect(disk.list()).toEqual(names(20, 30));
  });
});

test("reading a damaged snapshot reports the bad chunk", () => {
  const scheduler = new DiskScheduler();
  const disk = new SimDisk(scheduler.schedule);
  const bytes = encode(meta(1, 1), ["one", "two"]);
  bytes[bytes.length - 14] = 0;
  disk.corrupt("bad.snap", bytes);
  expect(chunksOf(disk, "bad.snap")).toBe("the checksum of chunk 2 is wrong");
});

describe("a large snapshot is read in a few groups of reads", () => {
  const at = meta(1, 1);
  const name = snapshotName(at);
  const emptyBytes = encode(at, []).length;

  /** Ten chunks in a file of exactly `bytes`. */
  function fileOf(bytes: number): Uint8Array {
    const sizes = Array.from({ length: 9 }, () => 3 * MIB);
    sizes.push(bytes - emptyBytes - 27 * MIB - 10 * 8);
    return encode(
      at,
      sizes.map((size) => "x".repeat(size)),
    );
  }

  function read(file: Uint8Array) {
    const reads: (() => void)[] = [];
    const found = { chunks: 0, ends: [] as unknown[], readsMax: 0 };
    const disk = {
      size: () => file.length,
      readAt: (_name, { offset, length }, done) =>
        reads.push(() => done(file.subarray(offset, offset + length))),
    };
    readSnapshotChunks(disk, name, {
      onChunk: () => (found.chunks += 1),
      onEnd: (problem, read) => found.ends.push([problem?.message ?? read.bytes, reads.length]),
    });
    while (reads.length > 0) {
      found.readsMax = Math.max(found.readsMax, reads.length);
      reads.shift()();
    }
    return found;
  }

  test.each([32 * MIB - 1, 32 * MIB])("of %i bytes", (bytes) => {
    expect(read(fileOf(bytes))).toEqual({ chunks: 10, ends: [[bytes, 0]], readsMax: 2 });
  });

  test("damage is reported once, when no read is left", () => {
    const file = fileOf(32 * MIB + 1);
    file[MIB] ^= 1;
    expect(read(file).ends).toEqual([["the checksum of chunk 1 is wrong", 0]]);
  });
});
