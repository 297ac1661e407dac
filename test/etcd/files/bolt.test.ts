/** Round trips through the bbolt writer and reader, and the rejection of damaged files. */
import { expect, test } from "vitest";
import { Meta } from "../../../src/etcd/files/bolt-format.ts";
import { BoltReader } from "../../../src/etcd/files/bolt-reader.ts";
import { boltRecord, writeBolt } from "../../../src/etcd/files/bolt-writer.ts";
import { MalformedError } from "../../../src/lib/bytes.ts";
import { sourceOf } from "./fixtures.ts";

const nameOf = (at: number) => String(at).padStart(6, "0");

function fileOf(count: number, valueBytes: number): Buffer {
  const records = () =>
    Array.from({ length: count }, (_, at) => boltRecord(nameOf(at), Buffer.alloc(valueBytes, at)));
  return Buffer.concat([
    ...writeBolt(
      new Map([
        ["b", records],
        ["a", () => []],
      ]),
    ),
  ]);
}

/** The offsets of the branch pages. */
function branchesOf(file: Buffer): number[] {
  const found = [];
  for (let at = 0; at < file.length; at += 4096 * (1 + file.readUInt32LE(at + 12))) {
    if (file.readUInt16LE(at + 8) === 1) found.push(at);
  }
  return found;
}

test.for([0, 1, 2, 118, 119, 120, 121, 237])("a bucket of %i leaves is read back", (count) => {
  const file = fileOf(count, 20_000);
  const reader = new BoltReader(sourceOf(file));
  expect(reader.bucketNames).toEqual(["a", "b"]);
  const found = Array.from(reader.records("b"), ({ key, value }) => [
    String(key),
    value.length,
    value.at(-1),
  ]);
  expect(found).toEqual(Array.from({ length: count }, (_, at) => [nameOf(at), 20_000, at % 256]));
  // bbolt panics on a branch with one child.
  for (const at of branchesOf(file)) expect(file.readUInt16LE(at + 10)).toBeGreaterThan(1);
});

test.for<[string, (file: Buffer, branch: number) => unknown]>([
  ["is used twice", (file, at) => file.writeBigUInt64LE(BigInt(at / 4096), at + 24)],
  ["there is no page", (file, at) => file.writeBigUInt64LE(2n ** 60n, at + 24)],
  ["is too long", (file, at) => file.writeUInt32LE(2 ** 31, at + 12)],
  ["has too many elements", (file, at) => file.writeUInt16LE(0xffff, at + 10)],
  [
    "is out of order",
    (file) => file.write(nameOf(0), file.lastIndexOf(nameOf(1), branchesOf(file)[0])),
  ],
  ["has a misplaced record", (file) => file.writeUInt32LE(2 ** 31, 4 * 4096 + 28)],
  ["checksum of the meta page", (file) => file.writeUInt8(9, 4096 + Meta.root + 1)],
])("a damaged file is refused with the message: %s", ([problem, damage]) => {
  const file = fileOf(3, 20_000);
  damage(file, branchesOf(file)[0] ?? 0);
  const read = () => [...new BoltReader(sourceOf(file)).records("b")];
  expect(read).toThrow(MalformedError);
  expect(read).toThrow(problem);
});
