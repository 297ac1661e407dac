/** Finds and reads a backup from a file, standard input, or a `--backup-to` target. */
import { createReadStream, existsSync, statSync } from "node:fs";
import { basename, dirname } from "node:path";
import type { Readable } from "node:stream";
import { isBolt } from "../etcd/files/bolt-format.ts";
import { openFile, spoolToTempFile } from "../etcd/files/files.ts";
import { UnsupportedError } from "../etcd/files/limit-violations.ts";
import { MalformedError, NewerFormatError } from "../lib/bytes.ts";
import { describeFsError } from "../core/storage/node-files.ts";
import { SLICE_BYTES } from "../core/storage/snapshot-files.ts";
import { isS3, openTarget } from "./open-target.ts";
import { type BackupTarget, clusterIdOfBackup, parseBackupName } from "./target.ts";
import { OperatorError } from "../lib/operator-error.ts";
import { archiveFolder, comparePoints, type Listing, parseListing } from "./archive-format.ts";
import { inLogOrder, type PlacedBackup } from "./backup-order.ts";
import { decodeBackup } from "./backup-bytes.ts";
import type { BackupContent, ReadBackupOptions } from "./backup-content.ts";
import { Identities } from "./decryption.ts";
import { readEtcdBackup } from "./etcd-backup.ts";

/** The tolerated clock skew: a backup's name has the time of the machine that made it. */
const CLOCK_SKEW_MS = 60_000;

/**
 * Reads a file, or the newest backup in a folder or in S3, and checks it. It may be a snapshot of
 * etcd. Rejects with OperatorError if it cannot be read, or is damaged.
 */
export async function readBackup(
  from: string,
  options: ReadBackupOptions = {},
): Promise<BackupContent> {
  const source = await explained(from, () => open(from, options));
  return readSource(source, options, new Identities(options.identityFile));
}

/** Decrypts and decodes a backup. Rejects as `readBackup` does. */
export function readSource(
  { file, bytes, isFile }: Source,
  options: ReadBackupOptions,
  identities: Identities,
): Promise<BackupContent> {
  return explained(file, async () => {
    const { start, pieces, isEncrypted } = await identities.open(bytes, file);
    if (!isBolt(start)) return { file, ...(await decodeBackup(pieces, file)) };
    // A bbolt database needs random access, so a stream is first copied to a file.
    const isSeekable = isFile === true && !isEncrypted;
    if (isSeekable) bytes.destroy();
    const source = isSeekable ? openFile(file) : await spoolToTempFile(pieces);
    return { file, ...(await readEtcdBackup(source, options)) };
  });
}

/** Converts the errors of reading `file` to OperatorError. */
export async function explained<Result>(
  file: string,
  read: () => Promise<Result>,
): Promise<Result> {
  try {
    return await read();
  } catch (cause) {
    if (cause instanceof OperatorError) throw cause;
    if (cause instanceof UnsupportedError || cause instanceof NewerFormatError) {
      throw new OperatorError(`cannot restore ${file}: ${cause.message}`, { cause });
    }
    if (!(cause instanceof MalformedError)) {
      throw new OperatorError(`cannot read ${file}: ${describeFsError(cause)}`, { cause });
    }
    throw new OperatorError(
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

/** The files of one cluster in a `--backup-to` target. */
export interface Location {
  readonly target: BackupTarget;
  readonly cluster: string;
  /** In the order of the log. */
  readonly backups: readonly PlacedBackup[];
  readonly listing: Listing;
  /** Whether the target has backups of other clusters too. */
  readonly isShared: boolean;
  /** The backup by which the user has chosen the cluster. */
  readonly named?: PlacedBackup;
}

/**
 * Opens a location, or the one that contains the scheduled backup `from`, whose name then chooses
 * the cluster. Returns null for any other file. Rejects with OperatorError.
 */
export function findLocation(from: string, cluster?: string): Promise<Location | null> {
  return explained(from, async () => {
    const mayBeLocation = from !== "-" && (isS3(from) || statSync(from).isDirectory());
    const [folder, name] = isS3(from) ? splitObject(from) : [dirname(from), basename(from)];
    const backup = parseBackupName(name, 0);
    if (backup !== null) {
      const found = await listLocation(folder, clusterIdOfBackup(backup), true);
      const named = found?.backups.find((each) => each.name === name);
      return found === null || named === undefined ? null : { ...found, named };
    }
    if (!mayBeLocation) return null;
    const found = await listLocation(from, cluster);
    if (found === null && !isS3(from)) throw noBackupError(from);
    return found;
  });
}

async function open(from: string, options: ReadBackupOptions): Promise<Source> {
  if (from === "-" && !existsSync(from)) {
    if (process.stdin.isTTY)
      throw new OperatorError("standard input is a terminal: specify a file");
    return { file: "standard input", bytes: process.stdin };
  }
  const isTarget = isS3(from) || statSync(from).isDirectory();
  if (!isTarget) {
    const bytes = createReadStream(from, { highWaterMark: SLICE_BYTES });
    return { file: from, bytes, isFile: statSync(from).isFile() };
  }
  const location = await listLocation(from, options.cluster);
  const newest = location?.backups.at(-1);
  if (location === null || newest === undefined) return openObject(from);
  const { target, listing } = location;
  if (listing.parts.some((part) => comparePoints(part, newest) > 0)) {
    const advice = "add --to latest, or --to with a time or revision, to replay them";
    options.onWarning?.(`the log archive has later writes than ${newest.name}: ${advice}`);
  }
  return { file: `${target.text}/${newest.name}`, bytes: await target.read(newest.name) };
}

/** Returns null if there is no backup. */
async function listLocation(
  from: string,
  cluster: string | undefined,
  isNamed = false,
): Promise<Location | null> {
  const all = await listClusters(await openTarget(from), cluster);
  const [location] = all;
  if (location === undefined) return null;
  if (all.length > 1) {
    const names = all.map(({ target, backups }) => `${target.text}/${backups.at(-1)?.name}`);
    throw new OperatorError(
      `${from} has backups of ${all.length} clusters: name one file. ` +
        `The newest of each cluster: ${names.join(", ")}`,
    );
  }
  // Without a label, only its date tells where a backup belongs.
  const newest = location.backups.at(-1);
  if (!isNamed && newest?.label === null && newest.at > Date.now() + CLOCK_SKEW_MS) {
    throw new OperatorError(
      `${newest.name} in ${from} is from the future, so a clock was wrong, and it may not be the ` +
        "newest: specify the backup to restore",
    );
  }
  return location;
}

/** Lists the files of each cluster in a target, or only those of `preferred` if it has any. */
export async function listClusters(
  target: BackupTarget,
  preferred?: string,
): Promise<readonly Location[]> {
  const clusters = Map.groupBy(await target.list(), clusterIdOfBackup);
  const locations: Location[] = [];
  for (const [cluster, backups] of clusters) {
    if (cluster !== preferred && clusters.has(preferred ?? "")) continue;
    const listing = await parseListing(await target.names(archiveFolder(cluster), ""));
    const ordered = inLogOrder(backups, listing.labels);
    locations.push({ target, cluster, backups: ordered, listing, isShared: clusters.size > 1 });
  }
  return locations;
}

export function noBackupError(from: string): OperatorError {
  const advice = isS3(from) ? "" : ": if this folder is not shared, look on the other nodes";
  return new OperatorError(`there is no backup in ${from}${advice}`);
}

/** Splits an S3 URL into that of its folder and a name, which is empty if there is none. */
function splitObject(url: string): readonly [folder: string, name: string] {
  const [, folder = "", name = "", query = ""] =
    /^(s3:\/\/[^?]+)\/([^/?]+)(\?.*)?$/.exec(url) ?? [];
  return [folder + query, name];
}

/** Opens `from` as a single S3 object. Used when no backups are listed under that prefix. */
async function openObject(from: string): Promise<Source> {
  const none = noBackupError(from);
  const [folder, name] = splitObject(from);
  if (name === "") throw none;
  const target = await openTarget(folder);
  try {
    return { file: `${target.text}/${name}`, bytes: await target.read(decodeURIComponent(name)) };
  } catch (error) {
    throw (error as Error).name === "NoSuchKey" ? none : error;
  }
}
