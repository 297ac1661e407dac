/** File operations that the server and the command line share. */
import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  type PathLike,
  statSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { dirname, resolve } from "node:path";

/**
 * Syncs a directory, so that files created or renamed in it survive a power failure. Does nothing
 * if the file system has no such sync.
 */
export async function syncDirectory(path: PathLike): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } catch (error) {
    if (!isUnsupportedSync(error)) throw error;
  } finally {
    await directory.close();
  }
}

/** Makes a file, or the entries of a directory, durable. Blocks until then. */
export function syncPath(path: string): void {
  const fd = openSync(path, "r");
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** Some file systems, such as those of SMB mounts, sync files but no folders. */
export function isUnsupportedSync(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === "EINVAL" || code === "ENOTSUP";
}

/** Like `syncPath`, but does nothing if the file system has no such sync. */
export function syncIfSupported(path: string): void {
  try {
    syncPath(path);
  } catch (error) {
    if (!isUnsupportedSync(error)) throw error;
  }
}

/** Creates a directory and its missing parents with mode 0700, and syncs each new name. */
export function createDirectory(path: string, sync: (parent: string) => void): void {
  const last = resolve(path);
  const first = mkdirSync(last, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let made = last; made.length >= first.length; made = dirname(made)) sync(dirname(made));
}

/** Whether the path exists and is a regular file. */
export function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}
