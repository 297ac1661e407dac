/** Finds and reads a backup from a file, standard input, or a `--backup-to` target. */
import { createReadStream, existsSync, statSync } from "node:fs";
import type { Readable } from "node:stream";
import { isBolt, Meta } from "../etcd-data/bolt-format.ts";
import { openFile, spoolToTempFile } from "../etcd-data/files.ts";
import { UnsupportedError } from "../etcd-data/limit-violations.ts";
import { MalformedError, NewerFormatError } from "../lib/bytes.ts";
import { describeFsError } from "../storage/node-files.ts";
import { SLICE_BYTES } from "../storage/snapshot-files.ts";
import { isS3, openTarget } from "./open-target.ts";
import { clusterIdOfBackup, type StoredBackup } from "./target.ts";
import { StartError } from "../process/lifetime.ts";
import { decodeBackup } from "./backup-bytes.ts";
import type { BackupContent, ReadBackupOptions } from "./backup-content.ts";
import { readEtcdBackup } from "./etcd-backup.ts";

/** The tolerated clock skew: a backup's name has the time of the machine that made it. */
const CLOCK_SKEW_MS = 60_000;

/**
 * Reads a file, or the newest backup in a folder or in S3, and checks it. It may be a snapshot of
 * etcd. Rejects with StartError if it cannot be read, or is damaged.
 */
export async function readBackup(
  from: string,
  options: ReadBackupOptions = {},
): Promise<BackupContent> {
  let file = from;
  try {
    const found = await open(from);
    file = found.file;
    const { start, pieces } = await peek(found.bytes);
    if (!isBolt(start)) return { file, ...(await decodeBackup(pieces, file)) };
    // A bbolt database needs random access, so a stream is first copied to a file.
    if (found.isFile) found.bytes.destroy();
    const source = found.isFile ? openFile(from) : await spoolToTempFile(pieces);
    return { file, ...(await readEtcdBackup(source, options)) };
  } catch (cause) {
    if (cause instanceof StartError) throw cause;
    if (cause instanceof UnsupportedError || cause instanceof NewerFormatError) {
      throw new StartError(`cannot restore ${file}: ${cause.message}`, { cause });
    }
    if (!(cause instanceof MalformedError)) {
      throw new StartError(`cannot read ${file}: ${describeFsError(cause)}`, { cause });
    }
    throw new StartError(
      `${file} is damaged or incomplete (${cause.message}): nothing was restored; ` +
        "take another backup",
      { cause },
    );
  }
}

interface Source {
  readonly file: string;
  readonly bytes: Readable;
  /** Whether the source is a regular file, which allows random access. */
  readonly isFile?: boolean;
}

/** Returns the first bytes of a stream, and an iterator over the whole stream. */
async function peek(stream: Readable): Promise<{ start: Buffer; pieces: AsyncIterable<Buffer> }> {
  const rest: AsyncIterableIterator<Buffer> = stream[Symbol.asyncIterator]();
  let start = Buffer.alloc(0);
  while (start.length < Meta.end) {
    const next = await rest.next();
    if (next.done === true) break;
    start = Buffer.concat([start, next.value]);
  }
  async function* pieces() {
    try {
      yield start;
      yield* rest;
    } finally {
      stream.destroy();
    }
  }
  return { start, pieces: pieces() };
}

async function open(from: string): Promise<Source> {
  if (from === "-" && !existsSync(from)) {
    if (process.stdin.isTTY) throw new StartError("standard input is a terminal: specify a file");
    return { file: "standard input", bytes: process.stdin };
  }
  const isTarget = isS3(from) || statSync(from).isDirectory();
  if (!isTarget) {
    const bytes = createReadStream(from, { highWaterMark: SLICE_BYTES });
    return { file: from, bytes, isFile: statSync(from).isFile() };
  }
  const target = await openTarget(from);
  const stored = await target.list();
  const newest = newestOf(stored);
  if (newest === null) return openObject(from);
  if (newest.at > Date.now() + CLOCK_SKEW_MS) {
    throw new StartError(
      `${newest.name} in ${from} is from the future, so a clock was wrong, and it may not be the ` +
        "newest: specify the backup to restore",
    );
  }
  const clusters = Map.groupBy(stored, clusterIdOfBackup);
  if (clusters.size > 1) {
    const names = [...clusters.values()].map((each) => newestOf(each)?.name);
    throw new StartError(
      `${from} has backups of ${clusters.size} clusters: use one, such as the newest of each, ` +
        names.join(" or "),
    );
  }
  return { file: `${target.text}/${newest.name}`, bytes: await target.read(newest.name) };
}

/** Opens `from` as a single S3 object. Used when no backups are listed under that prefix. */
async function openObject(from: string): Promise<Source> {
  const none = new StartError(`there is no backup in ${from}`);
  const [, folder, name, query = ""] = /^(s3:\/\/[^?]+)\/([^/?]+)(\?.*)?$/.exec(from) ?? [];
  if (folder === undefined || name === undefined) throw none;
  const target = await openTarget(folder + query);
  try {
    return { file: `${target.text}/${name}`, bytes: await target.read(decodeURIComponent(name)) };
  } catch (error) {
    throw (error as Error).name === "NoSuchKey" ? none : error;
  }
}

function newestOf(stored: readonly StoredBackup[]): StoredBackup | null {
  return stored.toSorted((one, other) => one.at - other.at).at(-1) ?? null;
}
