/** Replaces a damaged log by a new one. The original files remain as `*.damaged`. */
import { existsSync, linkSync, statSync } from "node:fs";
import { join } from "node:path";
import { IDENTITY_FILE } from "../../core/driver/identity.ts";
import type { SavedState } from "../../core/raft/options.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { checkSameInode, describeFsError } from "../../core/storage/files.nodejs.ts";
import { segmentSequence } from "../../core/storage/segment.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import { EMPTY_WRITE, Wal } from "../../core/storage/wal.ts";
import { type DurableFiles, unusedPath } from "../bootstrap/directory/durable-files.ts";
import { listDirectory } from "../bootstrap/directory/member-directory.ts";
import { waitUntilDurable, withLockedDisk } from "../bootstrap/offline-disk.ts";
import { SEGMENT_BYTES_MAX } from "../config/sizing.ts";

const STAGING_DIRECTORY = ".recovering";
/** Later damage costs a whole batch, so the new log has small ones. */
const BATCH_ENTRIES = 100;

interface Replacement {
  readonly path: string;
  readonly files: DurableFiles;
  readonly log: Pick<SavedState, "hardState" | "base" | "entries">;
  readonly damagedSnapshots: readonly string[];
  /** Runs when the originals are safe, just before the new log takes effect. */
  readonly prepare: () => Promise<void>;
}

/**
 * The new segments are numbered after a gap, so the old ones are ignored from the moment when the
 * first new one is in place. That one moves last: an interrupted run leaves the log damaged.
 */
export async function replaceLog(disk: Disk, replacement: Replacement): Promise<void> {
  const { path, files, log, damagedSnapshots, prepare } = replacement;
  const staging = join(path, STAGING_DIRECTORY);
  const segments = disk.list().filter((name) => segmentSequence(name) !== null);
  const sequence = (segmentSequence(segments.at(-1) ?? "") ?? 0) + 2;
  try {
    files.remove(staging);
    await withLockedDisk(staging, (staged) => writeLog(staged, log, sequence));
    for (const name of [...segments, IDENTITY_FILE]) keepOriginal(join(path, name), files);
    for (const name of damagedSnapshots) {
      files.rename(join(path, name), unusedPath(join(path, `${name}.damaged`)));
    }
    await prepare();
    for (const name of listDirectory(staging).toReversed()) {
      files.rename(join(staging, name), join(path, name));
    }
    for (const name of segments) files.remove(join(path, name));
  } catch (cause) {
    if (!(cause instanceof Error && "syscall" in cause)) throw cause;
    throw new StorageError(`cannot write to ${path}: ${describeFsError(cause)}`, { cause });
  } finally {
    files.remove(staging);
  }
}

async function writeLog(disk: Disk, log: Replacement["log"], sequence: number): Promise<void> {
  const { hardState, base, entries } = log;
  const start = { hardState, end: base, reset: base, segments: [], next: { sequence, chain: 0 } };
  const options = { segmentBytesMax: SEGMENT_BYTES_MAX };
  const wal = new Wal(disk, options, { ...start, prepare: (done) => done() });
  for (const [at, entry] of [...entries].entries()) {
    wal.write({ ...EMPTY_WRITE, entries: [entry] }, () => {});
    if (at % BATCH_ENTRIES === 0) await waitUntilDurable((done) => wal.write(null, done));
  }
  await waitUntilDurable((done) => wal.write(null, done));
}

/** A hard link needs no space. A file that was set aside earlier is never overwritten. */
function keepOriginal(file: string, files: DurableFiles): void {
  const aside = `${file}.damaged`;
  if (!existsSync(file) || checkSameInode(aside, statSync(file)) === null) return;
  try {
    linkSync(file, unusedPath(aside));
  } catch {
    // Some file systems have no hard links.
    files.copy(file, unusedPath(aside));
  }
}
