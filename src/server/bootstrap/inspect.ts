/** Reads a data directory without changing or locking it, so it works while a node is running. */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { SnapshotReader } from "../../core/kv/snapshot/reader.ts";
import { must } from "../../lib/assert.ts";
import { MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import { QUARANTINE_FILE, type NodeIdentity, readIdentity } from "../../core/driver/identity.ts";
import type { Entry } from "../../core/raft/entry.ts";
import { decodeConfiguration } from "../../core/raft/membership.ts";
import type { Configuration } from "../../core/raft/types.ts";
import type { ReadableDisk } from "../../core/storage/disk.ts";
import { ReadOnlyNodeDisk } from "../../core/storage/node-disk.ts";
import {
  type LogProblem,
  type RecoveredLog,
  recoverLog,
  type SegmentFile,
} from "../../core/storage/recovery.ts";
import { segmentSequence } from "../../core/storage/segment.ts";
import {
  type SnapshotFile,
  snapshotPosition,
  verifySnapshot,
} from "../../core/storage/snapshot-files.ts";
import { DamageError, StorageError } from "../../core/storage/storage-error.ts";
import { nodeDirectoryOf } from "./directory/data-directory.ts";

/** A snapshot file without damage, and the revisions that it covers. */
interface InspectedSnapshot extends SnapshotFile {
  readonly revision: number;
  readonly compactRevision: number;
}

export interface DirectoryReport {
  /** Null if the identity file is missing or damaged. */
  readonly identity: NodeIdentity | null;
  /**
   * The newest configuration in the log, committed or not, or else in a snapshot or the identity.
   */
  readonly configuration: Configuration | null;
  /** The intact snapshots, oldest first. */
  readonly snapshots: readonly InspectedSnapshot[];
  /** The log entries before any damage. */
  readonly entries: readonly Entry[];
  /** One line for each damaged file. */
  readonly problems: readonly string[];
}

/** The number of attempts, because a running node may delete a file before it is read. */
const READS_MAX = 5;

/** Throws StorageError if the directory has no data of a node, or data of a newer version. */
export function inspect(path: string): DirectoryReport {
  checkIsDirectory(path);
  for (let read = 1; ; read++) {
    try {
      return inspectDisk(new ReadOnlyNodeDisk(nodeDirectoryOf(path)), path);
    } catch (error) {
      const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
      if (code !== "ENOENT" || read === READS_MAX) throw error;
    }
  }
}

export function checkIsDirectory(path: string): void {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new StorageError(`${path} does not exist`);
  if (!stats.isDirectory()) throw new StorageError(`${path} is a file, not a data directory`);
}

export function inspectDisk(disk: ReadableDisk, path: string): DirectoryReport {
  const names = disk.list();
  const problems: string[] = [];
  const reading = <T>(name: string, read: () => T): T | null => {
    try {
      return read();
    } catch (error) {
      if (error instanceof NewerFormatError) throw new StorageError(`${name}: ${error.message}`);
      if (!(error instanceof MalformedError || error instanceof DamageError)) throw error;
      problems.push(error instanceof DamageError ? error.message : `${name}: ${error.message}`);
      return null;
    }
  };
  const identity = reading("identity", () => readIdentity(disk));
  const snapshots = names
    .filter((name) => snapshotPosition(name) !== null)
    .flatMap((name) => reading(name, () => inspectSnapshot(disk, name)) ?? []);
  const files = names.flatMap((name) => {
    const sequence = segmentSequence(name);
    return sequence === null ? [] : [{ sequence, read: () => disk.read(name) }];
  });
  const log = readChangingLog(files);
  if (log.kind === "problem") {
    if (log.isNewer) throw new StorageError(log.line);
    problems.push(log.line);
  }
  for (const name of names) {
    if (name.endsWith(".damaged")) problems.push(`${name} is damaged and no longer used`);
    if (name === QUARANTINE_FILE) problems.push("the node is quarantined: its state diverged");
  }
  if (identity === null && problems.length === 0) {
    throw new StorageError(`${path} is not a node's data directory${etcdHintFor(path)}`);
  }
  const entries = [...log.entries];
  const last = entries.findLast(({ kind }) => kind === "config");
  const configuration =
    last === undefined
      ? (snapshots.at(-1)?.meta.configuration ?? identity?.bootstrap ?? null)
      : decodeConfiguration(last.data);
  return { identity, configuration, snapshots, entries, problems };
}

/**
 * A running node overwrites filler during a read, which can look like damage. Real damage stays at
 * one place, so the log is read until the same problem appears twice.
 */
function readChangingLog(files: readonly SegmentFile[]): RecoveredLog | LogProblem {
  let log = recoverLog(files);
  for (let read = 1; log.kind === "problem" && read < READS_MAX; read++) {
    const { line } = log;
    log = recoverLog(files);
    if (log.kind === "problem" && log.line === line) break;
  }
  return log;
}

/** Recognizes etcd's data directory, and its `member` directory. */
function etcdHintFor(path: string): string {
  if (!["member/snap/db", "snap/db"].some((file) => existsSync(join(path, file)))) return "";
  return ", but etcd's: run etcdctl snapshot save etcd.db, and then quorate inspect etcd.db";
}

/** Reads the whole file. Throws MalformedError if it is damaged. */
export function inspectSnapshot(disk: ReadableDisk, name: string): InspectedSnapshot {
  const state = new SnapshotReader(() => {});
  const onChunk = (chunk: Uint8Array) => {
    if (state.header === null) state.feed(chunk);
  };
  const file = verifySnapshot(disk, name, { onChunk });
  const { revision, compactRevision } = must(state.header, "the snapshot has no header");
  return { ...file, revision, compactRevision };
}
