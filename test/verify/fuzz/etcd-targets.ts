/** Fuzz targets for etcd's database and WAL files. */
import { BoltReader } from "../../../src/etcd/files/bolt-reader.ts";
import { UnsupportedError } from "../../../src/etcd/files/limit-violations.ts";
import { DecodedMessage } from "../../../src/etcd/files/protobuf.ts";
import { walRecords } from "../../../src/etcd/files/wal.ts";
import { assert } from "../../../src/lib/assert.ts";
import {
  chunksFrom,
  fixtureOf,
  snapshotFrom,
  sourceOf,
  storeFrom,
  storeOf,
} from "../../etcd/files/fixtures.ts";
import type { Mutator } from "./mutator.ts";
import { decoded, type Target } from "./target.ts";

const { snapshot, wal } = fixtureOf("3.7");
/** The checksums are stripped, because they would reject every mutation. */
const databases = [snapshot, snapshotFrom(storeFrom(snapshot))].map((each) =>
  each.subarray(0, -32),
);
const PAGE_BYTES = 4096;

/** Keeps the length, which is checked first. Favors page starts, where most structure is. */
function damagedDatabase(mutator: Mutator): Uint8Array {
  const { random } = mutator;
  const file = new Uint8Array(random.pick(databases));
  for (let left = random.between(1, 3); left > 0; left--) {
    const at =
      random.below(file.length / PAGE_BYTES) * PAGE_BYTES +
      random.below(random.pick([1, 256, 4_000]));
    const part = file.slice(at, at + 48);
    file.set(mutator.bytes(part, part).subarray(0, part.length), at);
  }
  return file;
}

const bolt: Target = {
  name: "bbolt",
  next: damagedDatabase,
  run(input) {
    const read = decoded(() => {
      const reader = new BoltReader(sourceOf(input));
      return reader.bucketNames.map((name) => [...reader.records(name)]);
    });
    for (const records of read ?? []) {
      const total = records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      assert(total <= input.length, "a bucket is larger than its file");
    }
    return read !== null;
  },
};

/** Every accepted database must restore into a store. */
const database: Target = {
  name: "etcd database",
  next: damagedDatabase,
  run(input) {
    let chunks;
    try {
      chunks = decoded(() => chunksFrom(input));
    } catch (error) {
      if (error instanceof UnsupportedError) return false;
      throw error;
    }
    if (chunks !== null) storeOf(chunks);
    return chunks !== null;
  },
};

const start = wal.subarray(0, endOfFrames(20));

function endOfFrames(count: number): number {
  let at = 0;
  for (let left = count; left > 0; left--)
    at += 8 + wal.readUInt32LE(at) + (wal.readUInt8(at + 7) & 7);
  return at;
}

const log: Target = {
  name: "etcd log",
  next(mutator) {
    const whole = start.subarray(0, endOfFrames(mutator.random.between(1, 20)));
    return mutator.random.chance(10) ? whole : mutator.bytes(new Uint8Array(whole), start);
  },
  run(input) {
    const read = () =>
      Array.from(
        walRecords([sourceOf(input)]),
        (each) => "data" in each && new DecodedMessage(each.data),
      );
    return decoded(read) !== null;
  },
};

export const etcdTargets: readonly Target[] = [bolt, database, log];
