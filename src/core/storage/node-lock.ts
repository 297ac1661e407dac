/**
 * Lets only one process use a data directory.
 *
 * Each process listens on its own Unix socket in the directory, and then tries to connect to all
 * other sockets there. If one accepts, the process gives up. So if two start together, the one that
 * listens later finds the other. When a process dies, the kernel closes its socket. A socket that
 * refuses connections is removed, which is safe because names are never reused. Unlike process ids,
 * this works across containers that share a volume. It does not work across machines.
 *
 * If a socket file were deleted, the next process would not find it. So the directory is also
 * locked with the `flock` program. Some systems lack `flock`, so a process also exits when its
 * socket file disappears.
 */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { closeSync, openSync, readdirSync, rmSync, statSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { join } from "node:path";
import { checkSameInode } from "./node-files.ts";
import { StorageError } from "./storage-error.ts";

export interface DirectoryLock {
  /** Returns an Error if the lock's socket file was removed or replaced, and otherwise null. */
  lost(): Error | null;
  /** Releases the lock. */
  unlock(): Promise<void>;
}

const LOCK_NAME = /^lock-(\d+)-[0-9a-f]{12}\.sock$/;

/** Rejects with StorageError if another process, or this one, has locked the directory. */
export async function lockDirectory(path: string): Promise<DirectoryLock> {
  const directory = openSync(path, "r");
  // A socket path is limited to 108 bytes. On Linux, /proc offers a short alias for the directory.
  const shortPath = process.platform === "linux" ? `/proc/self/fd/${directory}` : path;
  const own = `lock-${process.pid}-${randomBytes(6).toString("hex")}.sock`;
  const server = createServer((socket) => socket.destroy());
  const unlock = async () => {
    await close(server);
    closeSync(directory);
  };
  try {
    await listen(server, join(shortPath, own));
  } catch (error) {
    closeSync(directory);
    throw new StorageError(`cannot lock ${path}: no socket can be created in it`, { cause: error });
  }
  server.unref();
  for (const name of readdirSync(path)) {
    const pid = LOCK_NAME.exec(name)?.[1];
    if (pid === undefined || name === own) continue;
    if (await isListening(join(shortPath, name))) {
      await unlock();
      throw new StorageError(`${path} is in use by process ${pid}`);
    }
    rmSync(join(path, name), { force: true });
  }
  if (isLockedByAnother(directory)) {
    await unlock();
    throw new StorageError(`${path} is in use by a process whose lock-*.sock was removed`);
  }
  const inode = statSync(join(shortPath, own));
  return { lost: () => checkSameInode(join(path, own), inode), unlock };
}

/**
 * Tries to lock the open directory, and returns true if another process holds the lock. The lock
 * lasts while this process keeps the directory open, even though `flock` exits at once.
 */
export function isLockedByAnother(directory: number): boolean {
  const { status, stderr } = spawnSync("flock", ["-n", "3"], {
    stdio: ["ignore", "ignore", "pipe", directory],
    encoding: "utf8",
  });
  // If the file system has no such locks, `flock` prints an error.
  return status === 1 && stderr === "";
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(path, resolve);
  });
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}

/** Any error other than ECONNREFUSED or ENOENT counts as listening, to be safe. */
export function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => {
      resolve(error.code !== "ECONNREFUSED" && error.code !== "ENOENT");
    });
  });
}
