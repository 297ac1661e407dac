/** Reads the state that a user has named: by a file, standard input, or a location and `--to`. */
import { createReadStream, existsSync, statSync } from "node:fs";
import { SLICE_BYTES } from "../../core/storage/snapshot-files.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import type { BackupContent, ReadBackupOptions } from "./backup-content.ts";
import { explained, readSource, readStored, type Source } from "./backup-file.ts";
import { isS3, openTarget, splitObject } from "../targets/open-target.ts";
import { replay } from "./replay-line.ts";
import { findTimeline } from "./select-timeline.ts";
import { pathOf } from "../targets/target.ts";
import { newestOf, type Timeline } from "../layout/timelines.ts";

/**
 * In a location, replays the archive up to `to`, or reads a full backup if `to` is omitted. Any
 * other file is read whole, and may be a snapshot of etcd. Rejects with OperatorError.
 */
export async function readBackup(
  from: string,
  options: ReadBackupOptions = {},
): Promise<BackupContent> {
  return readSelected(from, await findTimeline(from, options), options);
}

/** `timeline` is what `findTimeline` has returned for `from`. */
export async function readSelected(
  from: string,
  timeline: Timeline | null,
  options: ReadBackupOptions,
): Promise<BackupContent> {
  if (timeline === null) return readSource(await explained(from, () => open(from)), options);
  if (options.to !== undefined) return replay(timeline, options.to, options);
  const content = await readStored(timeline.target, timeline.named ?? newestOf(timeline), options);
  return { ...content, ...(timeline.named && { file: from }), timeline };
}

async function open(from: string): Promise<Source> {
  if (from === "-" && !existsSync(from)) {
    if (process.stdin.isTTY)
      throw new OperatorError("standard input is a terminal: specify a file");
    return { file: "standard input", bytes: process.stdin };
  }
  if (isS3(from)) return openObject(from);
  const stats = statSync(from);
  if (stats.isDirectory()) throw noBackupError(from);
  const bytes = createReadStream(from, { highWaterMark: SLICE_BYTES });
  return { file: from, bytes, ...(stats.isFile() && { fileBytes: stats.size }) };
}

export function noBackupError(from: string): OperatorError {
  const advice = isS3(from) ? "" : ": if this folder is not shared, look on the other nodes";
  return new OperatorError(`there is no backup in ${from}${advice}`);
}

/** Opens `from` as a single S3 object. Used when no backups are listed under that prefix. */
async function openObject(from: string): Promise<Source> {
  const none = noBackupError(from);
  const [folder, name] = splitObject(from);
  if (name === "") throw none;
  const target = await openTarget(folder);
  try {
    return { file: pathOf(target, name), bytes: await target.read(decodeURIComponent(name)) };
  } catch (error) {
    throw (error as Error).name === "NoSuchKey" ? none : error;
  }
}
