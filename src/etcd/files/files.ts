/** Opens etcd's files, and does long work on them without blocking the event loop. */
import { createHash, randomUUID } from "node:crypto";
import { closeSync, fstatSync, openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { MalformedError } from "../../lib/bytes.ts";
import type { ByteSource } from "./bolt-reader.ts";
import { EtcdDatabase } from "./database.ts";
import type { ScanOptions, Steps } from "./key-scan.ts";

export interface OpenFile extends ByteSource {
  close(): void;
}

const SHA256_BYTES = 32;
/** A bbolt file's size is a multiple of this, so a remainder reveals an appended checksum. */
const SECTOR_BYTES = 512;
const HASHED_BYTES = 256 * 1024;
const SLICE_MS = 20;
/** The number of steps between two readings of the clock. */
const CLOCK_STEPS = 64;

export function openFile(path: string): OpenFile {
  return fileOf(openSync(path, "r"));
}

/** Copies a stream into an unlinked temporary file, which a crash cannot leave behind. */
export async function spoolToTempFile(pieces: AsyncIterable<Uint8Array>): Promise<OpenFile> {
  const path = join(tmpdir(), `quorate-${randomUUID()}.db`);
  const fd = openSync(path, "wx+", 0o600);
  try {
    unlinkSync(path);
    for await (const piece of pieces) writeFileSync(fd, piece);
    return fileOf(fd);
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}

function fileOf(fd: number): OpenFile {
  return {
    size: fstatSync(fd).size,
    read(offset, length) {
      const bytes = Buffer.allocUnsafe(length);
      for (let at = 0; at < length; ) {
        const count = readSync(fd, bytes, at, length - at, offset + at);
        if (count === 0) throw new MalformedError("it was truncated while being read");
        at += count;
      }
      return bytes;
    },
    close: () => closeSync(fd),
  };
}

/** As `EtcdDatabase.read`, for a snapshot. Its checksum is verified if it has one. */
export function* readSnapshot(file: ByteSource, options?: ScanOptions): Steps<EtcdDatabase> {
  const rest = file.size % SECTOR_BYTES;
  if (rest !== 0 && rest !== SHA256_BYTES) {
    throw new MalformedError(`it has ${file.size} bytes, so it is cut off or has extra bytes`);
  }
  const size = file.size - rest;
  if (rest > 0) {
    const hash = createHash("sha256");
    for (let at = 0; at < size; at += HASHED_BYTES) {
      hash.update(file.read(at, Math.min(HASHED_BYTES, size - at)));
      yield 0;
    }
    if (!hash.digest().equals(file.read(size, rest))) {
      throw new MalformedError("its SHA-256 checksum is wrong");
    }
  }
  return yield* EtcdDatabase.read({ size, read: (at, length) => file.read(at, length) }, options);
}

/** Runs the steps, yielding to the event loop. `onSlice` gets the bytes so far, and may throw. */
export async function inSlices<Result>(
  steps: Steps<Result>,
  onSlice: (bytes: number) => void = () => {},
): Promise<Result> {
  let bytes = 0;
  let endsAt = performance.now() + SLICE_MS;
  for (let count = 1; ; count++) {
    const step = steps.next();
    if (step.done === true) return step.value;
    bytes += step.value;
    if (count % CLOCK_STEPS !== 0 || performance.now() < endsAt) continue;
    onSlice(bytes);
    await nextTurn();
    endsAt = performance.now() + SLICE_MS;
  }
}
