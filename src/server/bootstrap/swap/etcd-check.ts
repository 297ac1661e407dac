/** Checks whether etcd's data can be converted on this machine, before anything is written. */
import { statSync } from "node:fs";
import { memoryShortage, type Requirements, requirementsFor } from "../../config/sizing.ts";
import { isBolt, Meta } from "../../../etcd/files/bolt-format.ts";
import type { ByteSource } from "../../../etcd/files/bolt-reader.ts";
import { type DataSize, measureData } from "../../../etcd/files/data-size.ts";
import type { EtcdDatabase } from "../../../etcd/files/database.ts";
import { inSlices, openFile, readSnapshot } from "../../../etcd/files/files.ts";
import type { Steps } from "../../../etcd/files/key-scan.ts";
import { UnsupportedError } from "../../../etcd/files/limit-violations.ts";
import { MalformedError, NewerFormatError } from "../../../lib/bytes.ts";
import { describeFsError } from "../../../core/storage/files.nodejs.ts";
import { StorageError } from "../../../core/storage/storage-error.ts";

export interface EtcdSnapshotReport {
  /** The memory and disk space that the data needs, or null if the file is damaged. */
  readonly needs: (Requirements & { readonly data: DataSize }) | null;
  /** A summary of the snapshot's data, or null if `problem` is set. */
  readonly content: ReturnType<typeof contentOf> | null;
  readonly warnings: readonly string[];
  /** Why the conversion would be refused, or null if it would succeed. */
  readonly problem: string | null;
}

/**
 * Throws UnsupportedError if the data does not fit in memory. Call it before the database is read,
 * which takes memory for each key.
 */
export function* checkMemory(database: ByteSource): Steps<void> {
  checkFits(yield* measureData(database));
}

function checkFits({ memoryBytes }: DataSize): void {
  const shortage = memoryShortage(memoryBytes);
  if (shortage === null) return;
  throw new UnsupportedError(`${shortage}; or delete keys and compact the history in etcd`);
}

/**
 * Checks a snapshot, or a copy of `member/snap/db`. Resolves to null if the path is not a bbolt
 * file. Rejects with StorageError if it cannot be read.
 */
export async function inspectEtcdSnapshot(path: string): Promise<EtcdSnapshotReport | null> {
  try {
    if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return null;
    const file = openFile(path);
    try {
      const start = file.read(0, Math.min(file.size, Meta.end));
      return isBolt(start) ? await inSlices(reportOn(file)) : null;
    } finally {
      file.close();
    }
  } catch (cause) {
    if (!(cause instanceof Error && "syscall" in cause)) throw cause;
    throw new StorageError(`cannot read ${path}: ${describeFsError(cause)}`, { cause });
  }
}

function* reportOn(file: ByteSource): Steps<EtcdSnapshotReport> {
  let needs: EtcdSnapshotReport["needs"] = null;
  try {
    const data = yield* measureData(file);
    needs = { ...requirementsFor(data.memoryBytes), data };
    checkFits(data);
    const database = yield* readSnapshot(file);
    return { needs, content: contentOf(database), warnings: database.warnings, problem: null };
  } catch (error) {
    const refused = { content: null, warnings: [] };
    if (error instanceof UnsupportedError || error instanceof NewerFormatError) {
      return { ...refused, needs, problem: error.message };
    }
    if (!(error instanceof MalformedError)) throw error;
    return { ...refused, needs: null, problem: `it is damaged: ${error.message}` };
  }
}

function contentOf({ keys, leases, auth }: EtcdDatabase) {
  const { revision, compactRevision, liveKeys } = keys;
  return { revision, compactRevision, liveKeys, leases: leases.size, users: auth.users.length };
}
