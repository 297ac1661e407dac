/**
 * Lets only one process use a data directory, also across containers, but not across machines.
 *
 * A process creates an entry in the directory, and then gives up if it finds the entry of another
 * live process. So if two start together, the later one finds the other. Entries of dead processes
 * are removed, which is safe because names are never reused. There are two kinds of entry:
 *
 * - A marker says that its process has locked the directory with `flock`. It is an empty directory,
 *   which any tool can copy, and which no release mistakes for data.
 * - A Unix socket, which accepts connections while its process lives, is for systems without
 *   `flock`.
 *
 * A node that is killed leaves the directory `lock-*` behind in its data directory. If the program
 * `flock` is not available to the next process, that process cannot tell whether the data directory
 * is still locked. The process then refuses to start, and tells you which directory to remove.
 *
 * On systems other than Linux, a data directory with a long path needs a writable /tmp.
 */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { closeSync, fstatSync, mkdirSync, openSync, readdirSync, rmSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { isListening, withSocketAddress } from "../../lib/unix-socket.nodejs.ts";
import { checkSameInode, describeFsError } from "./files.nodejs.ts";
import { StorageError } from "./storage-error.ts";

export interface DirectoryLock {
  /** Returns an Error if somebody else has removed or replaced the lock's entry, or else null. */
  lost(): Error | null;
  /** Removes the entry before the process exits. A lock of `flock` lasts until then. */
  removeEntry(): void;
  /** Releases the lock. */
  unlock(): Promise<void>;
}

export interface LockEntry {
  readonly path: string;
  remove(): void;
}

/** A marker ends with the inode of its directory, so it has no effect in a copy. */
const ENTRY_NAME = /^lock-(\d+)-[0-9a-f]{12}(?:\.sock|-(\d+))$/;

/** Rejects with StorageError if another process, or this one, has locked the directory. */
export async function lockDirectory(path: string): Promise<DirectoryLock> {
  const directory = openSync(path, "r");
  let entry: LockEntry | null = null;
  const removeOwnEntry = (): void => {
    entry?.remove();
    entry = null;
  };
  const unlock = async (): Promise<void> => {
    removeOwnEntry();
    closeSync(directory);
  };
  try {
    const hasFlock = takeFlock(path, directory);
    const { ino } = fstatSync(directory, { bigint: true });
    entry = (hasFlock ? createMarker(path, ino) : null) ?? (await createLockSocket(path));
    const own = entry.path;
    await checkOtherEntries(path, { own, ino, hasFlock });
    const inode = statSync(own);
    const lost = (): Error | null => (entry === null ? null : checkSameInode(own, inode));
    return { lost, removeEntry: removeOwnEntry, unlock };
  } catch (cause) {
    await unlock();
    if (cause instanceof StorageError) throw cause;
    throw new StorageError(`cannot lock ${path}: ${describeFsError(cause)}`, { cause });
  }
}

/** Returns whether `flock` works here. Throws StorageError if another process holds it. */
function takeFlock(path: string, directory: number): boolean {
  const outcome = flock(directory);
  if (outcome === "busy") {
    const [pid] = readdirSync(path).flatMap((name) => ENTRY_NAME.exec(name)?.[1] ?? []);
    throw inUse(path, pid);
  }
  // Verify that the lock has outlived the program, which a file system may not support.
  const second = openSync(path, "r");
  const isHeld = outcome === "locked" && flock(second) === "busy";
  closeSync(second);
  return isHeld;
}

/** Tries to lock an open file with the `flock` program. The lock lasts until the file is closed. */
export function flock(fd: number): "locked" | "busy" | "unavailable" {
  const { status, stderr } = spawnSync("flock", ["-n", "3"], {
    stdio: ["ignore", "ignore", "pipe", fd],
    encoding: "utf8",
  });
  if (status === 0) return "locked";
  // If the file system has no such locks, `flock` prints an error.
  return status === 1 && stderr === "" ? "busy" : "unavailable";
}

/** Removes the entries of dead processes. Throws StorageError at one that may be alive. */
async function checkOtherEntries(
  path: string,
  self: { readonly own: string; readonly ino: bigint; readonly hasFlock: boolean },
): Promise<void> {
  for (const name of readdirSync(path)) {
    const [, pid, ino] = ENTRY_NAME.exec(name) ?? [];
    const other = join(path, name);
    if (pid === undefined || other === self.own) continue;
    if (ino === undefined && (await withSocketAddress(other, isListening))) throw inUse(path, pid);
    if (ino === String(self.ino) && !self.hasFlock) {
      throw new StorageError(
        `${path} is in use by process ${pid}, unless it was killed: ` +
          `install the flock program, or remove ${name} if that process has ended`,
      );
    }
    removeEntry(other);
  }
}

/** Returns null if that fails, as on a full disk. A socket needs no space. */
function createMarker(directory: string, ino: bigint): LockEntry | null {
  const path = join(directory, `${uniqueName()}-${ino}`);
  try {
    mkdirSync(path);
  } catch {
    return null;
  }
  return { path, remove: () => removeEntry(path) };
}

/** Listens on a new socket in the directory, which keeps out later processes of every release. */
export async function createLockSocket(directory: string): Promise<LockEntry> {
  const path = join(directory, `${uniqueName()}.sock`);
  const server = createServer((socket) => socket.destroy()).unref();
  try {
    await withSocketAddress(path, (address) => once(server.listen(address), "listening"));
  } catch (cause) {
    throw new StorageError(`cannot lock ${directory}: no socket can be created in it`, { cause });
  }
  const remove = (): void => {
    server.close();
    removeEntry(path);
  };
  return { path, remove };
}

function removeEntry(path: string): void {
  try {
    rmSync(path, { recursive: true, force: true });
  } catch {
    // The next process tries again.
  }
}

function uniqueName(): string {
  return `lock-${process.pid}-${randomBytes(6).toString("hex")}`;
}

function inUse(path: string, pid: string | undefined): StorageError {
  const holder = pid === undefined ? "another process" : `process ${pid}`;
  return new StorageError(`${path} is in use by ${holder}`);
}
