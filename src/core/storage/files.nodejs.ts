/** Helpers for node:fs: complete reads and writes, private directories, disk space, and errors. */
import {
  accessSync,
  chmodSync,
  closeSync,
  constants,
  fstatSync,
  openSync,
  read,
  readdirSync,
  readSync,
  rmSync,
  type Stats,
  statfsSync,
  statSync,
  writeFileSync,
  writev,
} from "node:fs";
import { join } from "node:path";
import { createDirectory, syncPath } from "../../lib/files.nodejs.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import type { DiskSpace, FilePart, Range } from "./disk.ts";

type Failure = Error | null;

/**
 * Creates the directory durably if it does not exist, and lets only its owner use it. If it belongs
 * to another user, its mode stays, as container platforms give access to a group. Throws if this
 * process cannot use the directory.
 */
export function makePrivate(path: string, warn?: (line: string) => void): void {
  createDirectory(path, syncPath);
  const { mode, uid } = statSync(path);
  try {
    if ((mode & 0o077) !== 0 && uid === process.getuid?.()) chmodSync(path, 0o700);
  } catch (error) {
    // Some shared folders have a fixed mode.
    const { code } = error as NodeJS.ErrnoException;
    warn?.(
      `${path} has mode 0${(mode & 0o777).toString(8)}, which cannot be changed to 0700 ` +
        `(${code}): other users may have access to the data`,
    );
  }
  accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
}

const COPY_CHUNK_BYTES = 1024 * 1024;

/** Unlike `copyFileSync`, this needs neither chmod nor chown, which some folders refuse. */
export function copyContents(from: string, to: string): void {
  const source = openSync(from, "r");
  try {
    const { mode, size } = fstatSync(source);
    // An existing file would keep its mode.
    rmSync(to, { force: true });
    const target = openSync(to, "wx", mode & 0o777);
    try {
      for (let offset = 0; offset < size; offset += COPY_CHUNK_BYTES) {
        writeFileSync(target, readRangeSync(source, { offset, length: COPY_CHUNK_BYTES }));
      }
    } catch (error) {
      rmSync(to, { force: true });
      throw error;
    } finally {
      closeSync(target);
    }
  } finally {
    closeSync(source);
  }
}

/**
 * Reads a range synchronously. The result is shorter if the range extends past the end of the file.
 */
export function readRangeSync(fd: number, { offset, length }: Range): Uint8Array {
  const bytes = new Uint8Array(length);
  let filled = 0;
  while (filled < length) {
    const count = readSync(fd, bytes, filled, length - filled, offset + filled);
    if (count === 0) break;
    filled += count;
  }
  return bytes.subarray(0, filled);
}

/** Reads into `bytes`. The result is shorter if they extend past the end of the file. */
export function readRange(
  fd: number,
  { offset, bytes }: FilePart,
  done: (error: Failure, bytes: Uint8Array) => void,
): void {
  const readFrom = (filled: number): void => {
    read(fd, bytes, { offset: filled, position: offset + filled }, (error, count) => {
      const total = filled + count;
      if (error !== null || count === 0 || total === bytes.length)
        done(error, bytes.subarray(0, total));
      else readFrom(total);
    });
  };
  readFrom(0);
}

/**
 * Writes all chunks at `position`, or at the end of the file (null), in as many calls as the system
 * needs. After an error, `left` has the bytes that were not written.
 */
export function writeAll(
  { fd, position }: { readonly fd: number; readonly position: number | null },
  chunks: readonly Uint8Array[],
  done: (error: NodeJS.ErrnoException | null, left: readonly Uint8Array[]) => void,
): void {
  const left = chunks.filter((chunk) => chunk.length > 0);
  if (left.length === 0) return done(null, []);
  writev(fd, left, position, (error, count) => {
    if (error !== null) return done(error, left);
    if (count === 0) return done(new Error("nothing was written"), left);
    const next = position === null ? null : position + count;
    writeAll({ fd, position: next }, without(left, count), done);
  });
}

/** The chunks without their first `count` bytes. */
function without(chunks: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  let skip = count;
  return chunks.map((chunk) => {
    const rest = chunk.subarray(skip);
    skip = Math.max(0, skip - chunk.length);
    return rest;
  });
}

const ADVICE: ReadonlyMap<string, string> = new Map([
  ["ENOSPC", "the disk is full; free some space, then start again"],
  ["EDQUOT", "the disk quota is used up; raise it or free some space, then start again"],
  ["EIO", "the disk has failed; check it before this node starts again"],
  ["EROFS", "the file system is read-only; see the kernel's log for why, and mount it again"],
  ["EACCES", "access is denied; the directory must belong to the user who runs Quorate"],
  ["EPERM", "not permitted; the directory must belong to the user who runs Quorate"],
  ["EMFILE", "too many open files; raise the limit (ulimit -n)"],
  ["ENFILE", "too many open files on this machine"],
  ["EFBIG", "the file would exceed the size limit (ulimit -f)"],
]);

/** Describes the error, with advice for the operator if there is any. */
export function describeFsError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const code = "code" in error && typeof error.code === "string" ? error.code : "";
  const advice = ADVICE.get(code);
  return advice === undefined ? error.message : `${advice} (${code})`;
}

/** Identifies an open file, socket or directory on this machine. */
export type Inode = Readonly<Pick<Stats, "dev" | "ino">>;

/** Returns an error if `path` no longer refers to this inode, otherwise null. */
export function checkSameInode(path: string, { dev, ino }: Inode): Error | null {
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    if (found?.ino === ino && found.dev === dev) return null;
    const what = found === undefined ? "removed or moved" : "replaced";
    return new Error(
      `${path} was ${what} while in use: check that the data directory is intact, then start again`,
    );
  } catch (error) {
    return error as Error;
  }
}

/**
 * The minimum number of free inodes, since a node must create new files before it removes old ones.
 */
const FILES_MIN = 16;

const UNKNOWN_BYTES = 2 ** 50;

/** Stands in if the system does not tell the space. Writes then wait when the disk is full. */
const UNKNOWN_SPACE: DiskSpace = {
  free: UNKNOWN_BYTES,
  freeOnDisk: UNKNOWN_BYTES,
  total: UNKNOWN_BYTES,
  isUnknown: true,
};

/** Returns the disk space of a directory. `bytesMax` is its quota, or null if it has none. */
export function diskSpaceOf(path: string, bytesMax: number | null): DiskSpace {
  const space = fileSystemSpaceOf(path);
  if (bytesMax === null) return space;
  const left = Math.max(0, bytesMax - bytesIn(path));
  return { ...space, free: Math.min(space.free, left), total: Math.min(space.total, bytesMax) };
}

function fileSystemSpaceOf(path: string): DiskSpace {
  const stats = unlessRefused(() => statfsSync(path));
  if (stats === null) return UNKNOWN_SPACE;
  const { bavail, blocks, bsize, frsize, files, ffree } = stats;
  // The counts are in file system fragments. Older versions of Node.js do not report the fragment
  // size.
  const unit = frsize || bsize;
  const total = blocks * unit;
  // ramfs, a tmpfs without a limit, and some FUSE drivers report no size.
  if (total === 0) return UNKNOWN_SPACE;
  // Some file systems report 0, as they do not limit the number of files.
  const free = files > 0 && ffree < FILES_MIN ? 0 : bavail * unit;
  return { free, freeOnDisk: free, total };
}

function bytesIn(path: string): number {
  const sizes = readdirSync(path).map((name) => {
    return statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0;
  });
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** Whether the disk is full, so that the call may succeed later. */
export function isDiskFullError(error: NodeJS.ErrnoException | null): boolean {
  return error?.code === "ENOSPC" || error?.code === "EDQUOT";
}
