/** The data directory on a real file system. It is private and locked. */
import {
  closeSync,
  fdatasync,
  fstatSync,
  fsync,
  ftruncate,
  open,
  openSync,
  readdirSync,
  rename,
  rmSync,
  statSync,
  unlink,
} from "node:fs";
import { join, resolve } from "node:path";
import {
  type Disk,
  type DiskSpace,
  type OnDurable,
  type FilePart,
  type Range,
  type ReadableDisk,
  RESERVE_FILE,
} from "./disk.ts";
import {
  isDiskFullError,
  makePrivate,
  readRange,
  readRangeSync,
  describeFsError,
  diskSpaceOf,
  writeAll,
} from "./files.nodejs.ts";
import { type DirectoryLock, lockDirectory } from "./lock.nodejs.ts";
import { OpenFiles } from "./open-files.nodejs.ts";
import { FileQueues } from "./queues.nodejs.ts";
import { SyncTimer } from "./sync-timer.nodejs.ts";
import { StorageError } from "./storage-error.ts";

export interface NodeDiskOptions {
  readonly path: string;
  /**
   * Called on the first failed write, fsync or read, with a message for the operator. The process
   * must then exit, because no `done` callback runs afterwards.
   */
  readonly fail: (error: Error, what: string) => void;
  /** Called with the duration of each fsync or self-syncing write, in milliseconds. */
  readonly onSync?: (ms: number) => void;
  /** The directory's quota. If null or omitted, it may use the whole file system. */
  readonly bytesMax?: number | null;
  /**
   * Called with a message for the operator when a write waits because the disk is full. If omitted,
   * a full disk is a failure.
   */
  readonly onFull?: (what: string) => void;
  /** Called with a message for the operator if the mode of the directory cannot be changed. */
  readonly onNotPrivate?: (what: string) => void;
}

interface FileWrite {
  readonly name: string;
  readonly chunks: readonly Uint8Array[];
  /** The file offset to write at, or null to append. */
  readonly offset: number | null;
}

/** How often to check that the directory and its lock still exist. */
const LOCK_CHECK_INTERVAL_MS = 1_000;
/** The pause before a write to a full disk is tried again. */
const DISK_FULL_RETRY_MS = 500;

/**
 * Creates the directory if it does not exist, makes it private and locks it. Rejects with
 * StorageError if that fails, or if another process uses the directory.
 */
export async function openNodeDisk(options: NodeDiskOptions): Promise<NodeDisk> {
  const path = resolve(options.path);
  try {
    makePrivate(path, options.onNotPrivate);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const isFile = code === "EEXIST" || code === "ENOTDIR";
    const why = isFile ? "it is a file, or lies below one" : describeFsError(error);
    throw new StorageError(`cannot use ${path} as data directory: ${why}`, { cause: error });
  }
  const lock = await lockDirectory(path);
  return new NodeDisk({ ...options, path }, lock);
}

/** A directory that is only read, without a lock, so a node may run there. */
export class ReadOnlyNodeDisk implements ReadableDisk {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  list(): readonly string[] {
    const path = this.#path;
    try {
      const files = readdirSync(path, { withFileTypes: true });
      return files.flatMap((file) => (file.isFile() ? [file.name] : [])).sort();
    } catch (error) {
      throw new StorageError(`cannot list ${path}: ${describeFsError(error)}`, { cause: error });
    }
  }

  size(name: string): number {
    try {
      return statSync(join(this.#path, name)).size;
    } catch (error) {
      throw new StorageError(`cannot read ${name}: ${describeFsError(error)}`, { cause: error });
    }
  }

  read(name: string, range?: Range): Uint8Array {
    try {
      const fd = openSync(join(this.#path, name), "r");
      try {
        const length = range?.length ?? fstatSync(fd).size;
        return readRangeSync(fd, { offset: range?.offset ?? 0, length });
      } finally {
        closeSync(fd);
      }
    } catch (error) {
      throw new StorageError(`cannot read ${name}: ${describeFsError(error)}`, { cause: error });
    }
  }
}

export class NodeDisk extends ReadOnlyNodeDisk implements Disk {
  readonly #options: NodeDiskOptions;
  readonly lock: DirectoryLock;
  readonly #lockTimer: NodeJS.Timeout;
  readonly #directory: number;
  readonly #queues = new FileQueues();
  readonly #syncTimer = new SyncTimer();
  readonly #files: OpenFiles;

  /** Use openNodeDisk. */
  constructor(options: NodeDiskOptions, lock: DirectoryLock) {
    super(options.path);
    this.#options = options;
    this.lock = lock;
    this.#directory = openSync(options.path, "r");
    this.#files = new OpenFiles(options.path, fstatSync(this.#directory));
    const check = () => this.#hasFailed(lock.lost(), `continue in ${options.path}`);
    this.#lockTimer = setInterval(check, LOCK_CHECK_INTERVAL_MS).unref();
  }

  readAt(name: string, { offset, length }: Range, done: (bytes: Uint8Array) => void): void {
    const what = `read ${name}`;
    // Allocates at once, so that reads that are requested together cause one garbage collection.
    const target = { offset, bytes: new Uint8Array(length) };
    this.#queues.add(name, (next) => {
      // An asynchronous open would need the event loop again before the read could begin. The read
      // would then wait until the caller has processed the previous one.
      let fd: number;
      try {
        fd = openSync(this.#pathOf(name), "r");
      } catch (error) {
        return void this.#hasFailed(error as Error, what);
      }
      readRange(fd, target, (error, bytes) => {
        closeSync(fd);
        if (this.#hasFailed(error, what)) return;
        next();
        done(bytes);
      });
    });
  }

  append(name: string, chunks: readonly Uint8Array[], done: OnDurable): void {
    this.#writeOrWait({ name, chunks, offset: null }, done);
  }

  tryAppend(name: string, chunks: readonly Uint8Array[], done: (isWritten: boolean) => void): void {
    this.#writeIfRoom({ name, chunks, offset: null }, done);
  }

  writeAt(name: string, { offset, bytes }: FilePart, done: (ms: number) => void): void {
    const stop = this.#syncTimer.start();
    this.#writeOrWait({ name, chunks: [bytes], offset }, () => done(stop()));
  }

  tryWriteAt(name: string, { offset, bytes }: FilePart, done: (isWritten: boolean) => void): void {
    this.#writeIfRoom({ name, chunks: [bytes], offset }, done);
  }

  replaceEnd(name: string, end: FilePart, done: OnDurable): void {
    const what = `rewrite ${name}`;
    const path = this.#pathOf(name);
    this.#queues.add(name, (next) => {
      open(path, "r+", (error, fd) => {
        if (this.#hasFailed(error, what)) return;
        const sync = () =>
          this.#sync(fd, what, () => {
            closeSync(fd);
            this.#syncDirectory(what, () => {
              next();
              done();
            });
          });
        const write = (): void =>
          writeAll({ fd, position: end.offset }, [end.bytes], (writeError) => {
            if (this.#retryIfFull(writeError, what, write)) return;
            ftruncate(fd, end.offset + end.bytes.length, (cutError) => {
              if (!this.#hasFailed(cutError, what)) sync();
            });
          });
        write();
      });
    });
  }

  space(): DiskSpace {
    const { path, bytesMax = null } = this.#options;
    return diskSpaceOf(path, bytesMax);
  }

  rename(from: string, to: string, done: OnDurable): void {
    const what = `rename ${from}`;
    this.#queues.add(from, (next) => {
      this.#files.close(from);
      this.#files.close(to);
      const move = (): void =>
        rename(this.#pathOf(from), this.#pathOf(to), (error) => {
          if (this.#retryIfFull(error, what, move)) return;
          this.#syncDirectory(what, () => {
            next();
            done();
          });
        });
      move();
    });
  }

  remove(name: string): void {
    this.#queues.add(name, (next) => {
      this.#files.close(name);
      unlink(this.#pathOf(name), (error) => {
        const isGone = error === null || error.code === "ENOENT";
        if (!this.#hasFailed(isGone ? null : error, `remove ${name}`)) next();
      });
    });
  }

  closeFile(name: string): void {
    this.#queues.add(name, (next) => {
      this.#files.close(name);
      next();
    });
  }

  /** Waits for running calls, closes all files, and unlocks the directory. */
  async close(): Promise<void> {
    await this.#queues.idle();
    this.#files.closeAll();
    clearInterval(this.#lockTimer);
    closeSync(this.#directory);
    await this.lock.unlock();
  }

  #pathOf(name: string): string {
    return join(this.#options.path, name);
  }

  /**
   * Reports `error`, if any. Returns true if this or an earlier call failed and the caller must
   * stop.
   */
  #hasFailed(error: Error | null, what: string): boolean {
    if (this.#queues.isStopped || error === null) return this.#queues.isStopped;
    // Some file systems report a full disk only at fsync. The next start needs some space.
    if (isDiskFullError(error)) rmSync(this.#pathOf(RESERVE_FILE), { force: true });
    this.#queues.stop();
    this.#options.fail(error, `cannot ${what}: ${describeFsError(error)}`);
    return true;
  }

  /**
   * Returns true if the caller must stop, because of a failure or a full disk. On a full disk it
   * schedules `again`: as soon as the reserve file is removed or, if there is none, after a delay.
   */
  #retryIfFull(error: NodeJS.ErrnoException | null, what: string, again: OnDurable): boolean {
    const { onFull } = this.#options;
    if (!isDiskFullError(error) || onFull === undefined) return this.#hasFailed(error, what);
    unlink(this.#pathOf(RESERVE_FILE), (missing) => {
      // Some file systems free the space only when the removal is durable.
      if (missing === null) return this.#syncDirectory(what, again);
      onFull(
        `cannot ${what} until there is space on the disk: free some, and this node will continue`,
      );
      setTimeout(again, DISK_FULL_RETRY_MS);
    });
    return true;
  }

  #writeOrWait(first: FileWrite, done: OnDurable): void {
    const what = `append to ${first.name}`;
    this.#queues.add(first.name, (next) => {
      const attempt = (write: FileWrite): void => {
        this.#write(write, what, (error, rest) => {
          if (error === null) {
            next();
            return done();
          }
          // An append continues with the bytes that did not fit. A write at an offset is repeated
          // in full, because the error may come from its sync, which must not be retried alone.
          const again = write.offset === null ? { ...write, chunks: rest } : write;
          this.#retryIfFull(error, what, () => attempt(again));
        });
      };
      attempt(first);
    });
  }

  #writeIfRoom(write: FileWrite, done: (isWritten: boolean) => void): void {
    this.#queues.add(write.name, (next) => {
      const finish = (isWritten: boolean) => {
        next();
        done(isWritten);
      };
      const bytes = write.chunks.reduce((sum, chunk) => sum + chunk.length, 0);
      if (this.space().freeOnDisk < bytes) return void setImmediate(finish, false);
      this.#write(write, `append to ${write.name}`, (error) => finish(error === null));
    });
  }

  /** Writes durably. If the disk is full, `then` gets the error, and the bytes not written. */
  #write(
    { name, chunks, offset }: FileWrite,
    what: string,
    then: (full: Error | null, left: readonly Uint8Array[]) => void,
  ): void {
    const failed = (error: NodeJS.ErrnoException | null, left: readonly Uint8Array[]) => {
      if (isDiskFullError(error)) then(error, left);
      return isDiskFullError(error) || this.#hasFailed(error, what);
    };
    this.#files.open(name, offset === null ? "append" : "offset", (openError, file) => {
      if (file === null) return void failed(openError, chunks);
      // The file is checked while its sync is in flight, to add no latency.
      let lost: Error | null = null;
      const finish = () => {
        if (this.#hasFailed(lost, what)) return;
        file.isEntryDurable = true;
        then(null, []);
      };
      const synced = () => {
        if (file.isEntryDurable) finish();
        else this.#syncDirectory(what, finish);
      };
      const stop = this.#syncTimer.start();
      writeAll({ fd: file.fd, position: offset }, chunks, (error, left) => {
        const ms = stop();
        if (failed(error, left)) return;
        if (file.syncsWrites) {
          this.#options.onSync?.(ms);
          return synced();
        }
        this.#sync(file.fd, what, synced);
        lost = this.#files.lost(file);
      });
      if (file.syncsWrites) lost = this.#files.lost(file);
    });
  }

  #sync(fd: number, what: string, then: OnDurable): void {
    const stop = this.#syncTimer.start();
    fdatasync(fd, (error) => {
      const ms = stop();
      if (this.#hasFailed(error, what)) return;
      this.#options.onSync?.(ms);
      then();
    });
  }

  #syncDirectory(what: string, then: OnDurable): void {
    fsync(this.#directory, (error) => {
      if (!this.#hasFailed(error, what)) then();
    });
  }
}
