/**
 * Reads a data directory without changing or locking it, so it works while a node is running.
 *
 * It keeps in memory only the entries that a start would load, and reads the others again to print
 * them.
 */
import { statSync } from "node:fs";
import { join } from "node:path";
import { SnapshotReader } from "../../core/kv/snapshot/reader.ts";
import { must } from "../../lib/assert.ts";
import { catchMalformed, NewerFormatError } from "../../lib/bytes.ts";
import { isFile } from "../../lib/files.nodejs.ts";
import { isRecovering } from "../../core/raft/recovering.ts";
import type { ReadableDisk } from "../../core/storage/disk.ts";
import { ReadOnlyNodeDisk } from "../../core/storage/disk.nodejs.ts";
import {
  concatEntries,
  type EntryRanges,
  type LazyEntries,
} from "../../core/storage/entry-ranges.ts";
import { checkLog } from "../../core/storage/recovery.ts";
import { segmentSequence } from "../../core/storage/segment.ts";
import {
  type SnapshotFile,
  snapshotNames,
  verifySnapshot,
} from "../../core/storage/snapshot-files.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import { LogChangedError } from "../../core/storage/stored-entries.ts";
import { adviceFor } from "./diagnosis/advice.ts";
import { type Action, decide, type NodeFacts } from "./diagnosis/decision.ts";
import { checkDirectory } from "./diagnosis/report.ts";
import { nodeDirectoryOf } from "./directory/data-directory.ts";
import { classifyNodeFiles } from "./directory/file-names.ts";

/** A snapshot file without damage, and the revisions that it covers. */
interface InspectedSnapshot extends SnapshotFile {
  readonly revision: number;
  readonly compactRevision: number;
}

export interface Inspection extends Pick<NodeFacts, "identity" | "configuration"> {
  /** The intact snapshots, oldest first. */
  readonly snapshots: readonly InspectedSnapshot[];
  /** The readable entries with these indexes, including those after any damage. */
  readonly entriesBetween: (from: number, to: number) => LazyEntries;
  /** The last entry that `recover` would keep. */
  readonly lastIndex: number;
  /** One line for each damaged file. */
  readonly problems: readonly string[];
  /** What to do if the node cannot start as it is. */
  readonly advice?: { readonly action: Action; readonly text: string } | null;
}

/** The number of attempts, because a running node may delete a file before it is read. */
const READS_MAX = 5;

/** Throws StorageError if the directory has no data of a node, or data of a newer version. */
export function inspect(path: string): Inspection {
  checkIsDirectory(path);
  for (let read = 1; ; read++) {
    try {
      return inspectDisk(new ReadOnlyNodeDisk(nodeDirectoryOf(path)), path);
    } catch (error) {
      const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
      const hasChanged = code === "ENOENT" || error instanceof LogChangedError;
      if (!hasChanged || read === READS_MAX) throw error;
    }
  }
}

export function checkIsDirectory(path: string): void {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new StorageError(`${path} does not exist`);
  if (!stats.isDirectory()) throw new StorageError(`${path} is a file, not a data directory`);
}

/**
 * A running node overwrites filler during a read, which can look like damage. Real damage stays at
 * one place, so the directory is read until the same problems appear twice.
 */
export function inspectDisk(disk: ReadableDisk, path: string): Inspection {
  let previous = "";
  for (let read = 1; read < READS_MAX; read++) {
    const found = inspectOnce(disk, path);
    const problems = found.problems.join();
    if (problems === "" || problems === previous) return found;
    previous = problems;
  }
  return inspectOnce(disk, path);
}

/** Adds what a start does not need to the report: older snapshots, and the log that they cover. */
function inspectOnce(disk: ReadableDisk, path: string): Inspection {
  const names = disk.list();
  const { snapshots, covered, problems } = checkFiles(disk);
  const report = checkDirectory(disk);
  // A damaged identity, or a log that was set aside, is reported even without other files.
  if (!report.isDataDirectory && ["none", "joining"].includes(classifyNodeFiles(names))) {
    throw new StorageError(`${path} is not a node's data directory${etcdHintFor(path)}`);
  }
  const { identity, configuration, damage, saved, stranded, last } = report;
  if (damage !== null && !problems.some((line) => damage.endsWith(line))) problems.unshift(damage);
  const isNeeded = identity !== null && isRecovering(identity);
  const use = isNeeded ? "needed until the node has recovered" : "no longer used";
  for (const name of names.filter((each) => each.endsWith(".damaged"))) {
    problems.push(`${name} is damaged and ${use}`);
  }
  if (report.isQuarantined) problems.push("the node is quarantined: its state diverged");
  const entriesBetween = (from: number, to: number): LazyEntries =>
    concatEntries(
      covered.between(from, Math.min(to, saved.base.index)).readFrom(disk),
      saved.entries.ranges.between(from, to).readFrom(disk),
      stranded.between(Math.max(from, last.index + 1), to).readFrom(disk),
    );
  const decision = decide(report);
  const { action } = decision;
  const advice = action === "start" ? null : { action, text: adviceFor(report, decision, path) };
  return {
    identity,
    configuration,
    snapshots,
    entriesBetween,
    lastIndex: last.index,
    problems,
    advice,
  };
}

interface CheckedFiles extends Pick<Inspection, "snapshots"> {
  /** The entries up to the newest snapshot. The report has the rest. */
  readonly covered: EntryRanges;
  readonly problems: string[];
}

function checkFiles(disk: ReadableDisk): CheckedFiles {
  const problems: string[] = [];
  const snapshots: InspectedSnapshot[] = [];
  for (const name of snapshotNames(disk).toReversed()) {
    const error = catchMalformed(() => void snapshots.push(inspectSnapshot(disk, name)));
    if (error instanceof NewerFormatError) throw new StorageError(`${name}: ${error.message}`);
    if (error !== null) problems.push(`${name}: ${error.message}`);
  }
  const files = disk.list().flatMap((name) => {
    const sequence = segmentSequence(name);
    return sequence === null ? [] : [{ sequence, read: () => disk.read(name) }];
  });
  const log = checkLog(files);
  if (log.kind === "problem") problems.push(log.line);
  const end = snapshots.at(-1)?.meta.index ?? 0;
  return { snapshots, covered: log.entries.between(0, end), problems };
}

/** Recognizes etcd's data directory, and its `member` directory. */
function etcdHintFor(path: string): string {
  if (!["member/snap/db", "snap/db"].some((file) => isFile(join(path, file)))) return "";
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
