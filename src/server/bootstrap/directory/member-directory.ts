/**
 * The data directory of `quorate etcd`. As in etcd, `member/` holds all of the member's data.
 *
 * ```
 * member/quorate/             the node's files
 * member/quorate/layout.json  the layout version; written once etcd's data is out of use
 * member/snap/db/             the guard: a directory where etcd needs its database file
 * member/wal/                 empty; start scripts look for it, as they do for member/snap
 * member/etcd/                etcd's snap/ and wal/, as they were at the conversion
 * ```
 *
 * While a node moves etcd's files, the directory `ffffffffffffffff-ffffffffffffffff.wal` in etcd's
 * log stops etcd from starting. After a crash, the next start finishes the move.
 *
 * In layout 2, the guard was a text file at `member/snap`, and there was no `member/wal`.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  statSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { readSystemFile } from "../../../lib/system.nodejs.ts";
import { type EtcdPaths, etcdPathsOf } from "../../../etcd/files/data-dir.ts";
import { flock } from "../../../core/storage/lock.nodejs.ts";
import { StorageError } from "../../../core/storage/storage-error.ts";
import { type DurableFiles, durableFiles, replaceAtomically, unusedPath } from "./durable-files.ts";
import { LAYOUT_VERSION } from "./startup-decision.ts";

export const LAYOUT_FILE = "layout.json";

/** A directory whose name sorts as the last WAL segment, so that etcd fails to open its log. */
const WAL_BLOCKER = "ffffffffffffffff-ffffffffffffffff.wal";
/**
 * The subdirectory for etcd's old WAL segments, if their directory cannot be moved into `member/`.
 */
const RETIRED_SEGMENTS = "before-quorate";
/** etcd refuses a data directory that has this name beside `member`, wherever its log is. */
const START_BLOCKER = "proxy";

const GUARD_NOTE = "README";
const GUARD_TEXT = `This member runs Quorate, and its data is in the directory "member/quorate".
The directory "db" keeps etcd from starting here with outdated or empty data. Do not remove it.
To back up the member, use "etcdctl snapshot save".
To go back to etcd, restore a snapshot: see docs/ETCD.md in Quorate's manual.
`;

export interface MemberPaths {
  readonly dataDir: string;
  readonly member: string;
  /** The directory of Quorate's files. */
  readonly quorate: string;
  /** The directories of removed-data.ts. */
  readonly rejoining: string;
  readonly removed: string;
  /** A file that records the loss of `quorate`, because a start creates that directory again. */
  readonly lossMarker: string;
  /** The paths of etcd's files while etcd still uses them. */
  readonly etcd: EtcdPaths;
  /** etcd's files after `retireEtcdData`. A log outside `member/` stays on its own disk. */
  readonly retired: EtcdPaths;
  /** etcd's `snap` directory. After retirement, it holds only the guard. */
  readonly snap: string;
  readonly layoutFile: string;
  /**
   * A directory in etcd's WAL that keeps etcd from starting. It exists only while `retireEtcdData`
   * is unfinished.
   */
  readonly walBlocker: string;
  /** An empty directory that keeps etcd from starting while `installGuard` is unfinished. */
  readonly startBlocker: string;
}

export function memberPathsOf(dataDir: string, walDir: string | null = null): MemberPaths {
  const etcd = etcdPathsOf(dataDir, walDir);
  const { member } = etcd;
  const [quorate, retired] = [join(member, "quorate"), join(member, "etcd")];
  return {
    dataDir,
    member,
    quorate,
    rejoining: join(member, "rejoining"),
    removed: join(member, "removed"),
    lossMarker: join(member, "data-was-lost"),
    etcd,
    retired: {
      member: retired,
      database: join(retired, "snap", "db"),
      wal: isMovable(etcd) ? join(retired, "wal") : join(etcd.wal, RETIRED_SEGMENTS),
    },
    snap: join(member, "snap"),
    layoutFile: join(quorate, LAYOUT_FILE),
    walBlocker: join(etcd.wal, WAL_BLOCKER),
    startBlocker: join(dataDir, START_BLOCKER),
  };
}

/** Whether the log is a plain directory in `member/`, rather than a link or another disk. */
function isMovable({ member, wal }: EtcdPaths): boolean {
  if (resolve(wal) !== resolve(member, "wal")) return false;
  if (!existsSync(wal)) return true;
  const stats = lstatSync(wal);
  return stats.isDirectory() && stats.dev === statSync(member).dev;
}

export interface RetireOptions {
  /**
   * Called after etcd is blocked from starting. If it throws, the block is undone and nothing
   * moves.
   */
  readonly verify?: () => void;
  readonly files?: DurableFiles;
}

/**
 * The point of no return: moves any etcd data aside, and installs the guard. Call it with
 * `paths.quorate` locked, once Quorate's initial state is durable and before the node's first
 * write. It is idempotent, and the next start finishes it after a crash.
 *
 * A file cannot be replaced by a directory atomically, and etcd could start between the two steps,
 * perhaps without its keys. Its WAL is therefore blocked first.
 */
export function retireEtcdData(paths: MemberPaths, options: RetireOptions = {}): void {
  const { files = durableFiles, verify } = options;
  if (hasEtcdFolder(paths)) {
    if (!isRetirementInProgress(paths)) blockEtcd(paths, files, verify);
    retireDatabase(paths, files);
  }
  files.mkdir(paths.member);
  files.mkdir(paths.quorate);
  installGuard(paths, files);
  retireLog(paths, files);
  files.remove(paths.walBlocker);
}

/**
 * Gives `member/` the current layout. Call it with `paths.quorate` locked, and with none of etcd's
 * files in `paths.snap`. It is safe to run again after an interruption.
 *
 * The version is written first, so that older releases refuse every later state.
 */
export function installGuard(paths: MemberPaths, files: DurableFiles): void {
  const { member, snap, etcd, startBlocker } = paths;
  writeLayoutVersion(paths, files);
  if (isGuardComplete(paths)) return;
  files.mkdir(startBlocker);
  if (!isDirectory(snap)) files.remove(snap);
  files.mkdir(snap);
  files.mkdir(etcd.database);
  files.write(join(etcd.database, GUARD_NOTE), GUARD_TEXT);
  if (!hasWalEntry(paths)) files.mkdir(join(member, "wal"));
  if (isEmptyDirectory(startBlocker)) files.remove(startBlocker);
}

export function writeLayoutVersion({ layoutFile }: MemberPaths, files: DurableFiles): void {
  replaceAtomically(files, layoutFile, `${JSON.stringify({ version: LAYOUT_VERSION })}\n`);
}

/** Whether `installGuard` has nothing to do but to write the version. */
export function isGuardComplete(paths: MemberPaths): boolean {
  const { etcd, startBlocker } = paths;
  return isDirectory(etcd.database) && hasWalEntry(paths) && !isEmptyDirectory(startBlocker);
}

/** A link counts even if its target is missing. */
function hasWalEntry({ member }: MemberPaths): boolean {
  return listDirectory(member).includes("wal");
}

/** Whether `retireEtcdData` has passed the point of no return, and has not finished. */
export function isRetirementInProgress(paths: MemberPaths): boolean {
  return existsSync(paths.walBlocker);
}

/** Whether the guard of layout 2 or 3 keeps etcd from starting. */
export function hasEtcdGuard({ snap, etcd }: MemberPaths): boolean {
  return isDirectory(etcd.database) || (existsSync(snap) && !isDirectory(snap));
}

/** Whether a file was put into the guard, as by `cp backup.db member/snap/db`. */
export function hasFileInGuard({ etcd }: MemberPaths): boolean {
  return listDirectory(etcd.database).some((name) => name !== GUARD_NOTE && !name.startsWith("."));
}

/** Whether `member/snap` holds files of etcd. */
export function hasEtcdFolder(paths: MemberPaths): boolean {
  return listDirectory(paths.snap).length > 0 && !hasEtcdGuard(paths);
}

function blockEtcd(paths: MemberPaths, files: DurableFiles, verify?: () => void): void {
  // Remove any leftovers of an earlier conversion.
  for (const path of [paths.retired.member, paths.retired.wal]) {
    if (existsSync(path)) files.rename(path, unusedPath(path));
  }
  const check = () => {
    checkEtcdIsStopped(paths);
    verify?.();
  };
  // Check before blocking the WAL, so that a running etcd is not disturbed. Check again afterwards,
  // in case etcd has just started.
  check();
  if (existsSync(dirname(paths.etcd.wal))) {
    files.mkdir(paths.etcd.wal);
    files.mkdir(paths.walBlocker);
  }
  try {
    check();
  } catch (error) {
    files.remove(paths.walBlocker);
    throw error;
  }
}

function retireDatabase(paths: MemberPaths, files: DurableFiles): void {
  files.mkdir(paths.retired.member);
  try {
    // After a crash, a failed start of etcd may have created `snap` again.
    files.rename(paths.snap, unusedPath(dirname(paths.retired.database)));
  } catch (error) {
    // A mount point cannot be moved, so the retirement is undone and etcd stays usable.
    const { code } = error as NodeJS.ErrnoException;
    if (code === "EBUSY" || code === "EXDEV") files.remove(paths.walBlocker);
    throw error;
  }
}

function retireLog(paths: MemberPaths, files: DurableFiles): void {
  const names = listDirectory(paths.etcd.wal).filter((name) => /\.(wal|tmp|broken)$/.test(name));
  for (const name of names.filter((each) => each !== WAL_BLOCKER)) {
    if (!existsSync(paths.retired.wal)) {
      files.mkdir(dirname(paths.retired.wal));
      files.mkdir(paths.retired.wal);
    }
    files.rename(join(paths.etcd.wal, name), join(paths.retired.wal, name));
  }
}

/** Throws StorageError if etcd holds the lock on its database. */
export function checkEtcdIsStopped({ dataDir, etcd }: MemberPaths): void {
  if (existsSync(etcd.database) && isLocked(etcd.database)) {
    throw new StorageError(`etcd is still running on ${dataDir}: stop it first`);
  }
}

/** Checks both /proc/locks and the `flock` program, because a system may lack either. */
function isLocked(path: string): boolean {
  const fd = openSync(path, "r");
  try {
    const { dev, ino } = fstatSync(fd, { bigint: true });
    const device = [(dev >> 8n) & 0xfffn, (dev & 0xffn) | ((dev >> 12n) & 0xfff00n)];
    const place = [...device.map((part) => part.toString(16).padStart(2, "0")), ino].join(":");
    return readSystemFile("/proc/locks").includes(` ${place} `) || flock(fd) === "busy";
  } finally {
    closeSync(fd);
  }
}

export function isDirectory(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

function isEmptyDirectory(path: string): boolean {
  return isDirectory(path) && readdirSync(path).length === 0;
}

/** The sorted entries of a directory, or none if it does not exist. */
export function listDirectory(path: string): string[] {
  return isDirectory(path) ? readdirSync(path).toSorted() : [];
}
