/**
 * An in-memory disk that can lose unsynced data.
 *
 * It tracks readable data and durable data separately. After power loss, any sectors of an unsynced
 * write may survive, with zeros in place of the others, and the file may have any length in
 * between. Each unsynced create, rename, remove and truncate may be kept or lost. After a failed
 * fsync, the data is only in the page cache. A `Random` makes all these choices: a seed picks one
 * outcome, and `everyPath` enumerates all of them.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import type { Random } from "../../../src/lib/random.ts";
import {
  type Disk,
  type OnDurable,
  type FilePart,
  type Range,
  RESERVE_FILE,
  type DiskSpace,
} from "../../../src/core/storage/disk.ts";
import { StorageError } from "../../../src/core/storage/storage-error.ts";
import { Directory } from "./directory.ts";
import {
  type Change,
  contentOf,
  cutPower,
  endProcess,
  forget,
  type Inode,
  lengthOf,
  SECTOR_BYTES,
  sync,
} from "./inode.ts";

/** An asynchronous disk operation. */
export interface Operation {
  readonly kind: "read" | "append" | "replace" | "rename";
  readonly name: string;
  /** The number of bytes read or written. */
  readonly bytes: number;
}

/**
 * Called when an operation starts. It calls `complete` to finish the operation, or never to
 * simulate a hang. A `failed` operation never calls back, and the process must exit.
 */
export type Schedule = (operation: Operation, complete: CompleteOperation) => void;
export type CompleteOperation = (how?: "failed") => void;

/** A started operation: its completion step, and the file that it changes. */
interface StartedOperation {
  readonly end: () => void;
  readonly inode: Inode | null;
}

/** A queue that serializes the operations on one file. */
interface FileQueue {
  busy: boolean;
  readonly waiting: (() => void)[];
}

/** The space that an unlimited disk reports. The small total keeps the reserve file small. */
const UNLIMITED_SPACE = {
  free: Number.MAX_SAFE_INTEGER,
  freeOnDisk: Number.MAX_SAFE_INTEGER,
  total: 100_000,
};

export class SimDisk implements Disk {
  private readonly schedule: Schedule;
  private readonly now: () => number;
  private directory = new Directory();
  private lanes = new Map<string, FileQueue>();
  /** Files whose directory entry this process has synced. */
  private syncedNames = new Set<string>();
  /** Incremented on restart, so that operations of a dead process never call back. */
  private life = 0;
  /** The capacity in bytes, or null for no limit. */
  private capacity: number | null = null;
  /** Writes that are waiting for free space. */
  private stuck: (() => void)[] = [];

  /** `now` is the clock that times writes. */
  constructor(schedule: Schedule, now = () => 0) {
    this.schedule = schedule;
    this.now = now;
  }

  list(): readonly string[] {
    return this.directory.list();
  }

  read(name: string, range?: Range): Uint8Array {
    const inode = this.directory.get(name);
    if (inode === undefined) throw new StorageError(`cannot read ${name}: there is no such file`);
    const bytes = contentOf(inode);
    if (range === undefined) return bytes.slice();
    return bytes.slice(range.offset, range.offset + range.length);
  }

  size(name: string): number {
    return this.read(name).length;
  }

  readAt(name: string, range: Range, done: (bytes: Uint8Array) => void): void {
    this.run({ kind: "read", name, bytes: range.length }, () => {
      // Read now, because a queued removal may run before the callback.
      const bytes = this.read(name, range);
      return { end: () => done(bytes), inode: null };
    });
  }

  append(name: string, chunks: readonly Uint8Array[], done: OnDurable): void {
    const operation = { kind: "append", name, bytes: 0 } as const;
    const write = (bytes: Uint8Array, next: OnDurable): void => {
      const free = this.freeBytes();
      if (bytes.length <= free) {
        return this.start(
          { ...operation, bytes: bytes.length },
          this.adding(name, bytes, done),
          next,
        );
      }
      const rest = bytes.subarray(this.writePart(name, bytes, free));
      const again = () => write(rest, next);
      if (!this.directory.get(RESERVE_FILE)) return void this.stuck.push(again);
      this.directory.change({ kind: "remove", name: RESERVE_FILE });
      again();
    };
    this.enqueue(name, (next) => write(concat(chunks), next));
  }

  tryAppend(name: string, chunks: readonly Uint8Array[], done: (isThere: boolean) => void): void {
    const bytes = concat(chunks);
    this.run({ kind: "append", name, bytes: bytes.length }, () => {
      const free = this.freeBytes();
      if (bytes.length <= free) return this.adding(name, bytes, () => done(true))();
      this.writePart(name, bytes, free);
      return { end: () => done(false), inode: null };
    });
  }

  writeAt(name: string, part: FilePart, onDurable: (ms: number) => void): void {
    const startedAt = this.now();
    const done = () => onDurable(this.now() - startedAt);
    const operation = { kind: "append", name, bytes: part.bytes.length } as const;
    const write = (next: OnDurable): void => {
      if (this.fits(name, part)) return this.start(operation, this.writing(name, part, done), next);
      if (!this.directory.get(RESERVE_FILE)) return void this.stuck.push(() => write(next));
      this.directory.change({ kind: "remove", name: RESERVE_FILE });
      write(next);
    };
    this.enqueue(name, write);
  }

  tryWriteAt(name: string, part: FilePart, done: (isWritten: boolean) => void): void {
    this.run({ kind: "append", name, bytes: part.bytes.length }, () => {
      if (this.fits(name, part)) return this.writing(name, part, () => done(true))();
      return { end: () => done(false), inode: null };
    });
  }

  replaceEnd(name: string, { offset, bytes }: FilePart, done: OnDurable): void {
    this.run({ kind: "replace", name, bytes: bytes.length }, () => {
      const inode = must(this.directory.get(name), "no such file");
      if (bytes.length > 0) this.change(inode, { kind: "write", offset, bytes });
      this.change(inode, { kind: "truncate", length: offset + bytes.length });
      const end = () => {
        sync(inode);
        this.directory.sync();
        done();
      };
      return { end, inode };
    });
  }

  space(): DiskSpace {
    const { capacity } = this;
    if (capacity === null) return UNLIMITED_SPACE;
    const free = this.freeBytes();
    return { free, freeOnDisk: free, total: capacity };
  }

  /** Sets the capacity, to simulate other programs that use or free space. */
  resize(capacity: number | null): void {
    this.capacity = capacity;
    this.retryBlockedWrites();
  }

  /** Leaves only `free` bytes available. Null removes the limit. */
  limit(free: number | null): void {
    this.resize(free === null ? null : this.usedBytes() + free);
  }

  /** Whether a write is waiting for free space. */
  get isStuck(): boolean {
    return this.stuck.length > 0;
  }

  rename(from: string, to: string, done: OnDurable): void {
    this.run({ kind: "rename", name: from, bytes: 0 }, () => {
      const inode = must(this.directory.get(from), "no such file");
      this.directory.change({ kind: "rename", name: from, to, inode });
      this.syncedNames.delete(from);
      this.syncedNames.delete(to);
      this.retryBlockedWrites();
      const end = () => {
        this.directory.sync();
        done();
      };
      return { end, inode: null };
    });
  }

  remove(name: string): void {
    this.enqueue(name, (next) => {
      if (this.directory.get(name)) this.directory.change({ kind: "remove", name });
      this.syncedNames.delete(name);
      this.retryBlockedWrites();
      next();
    });
  }

  /** Simulates power loss: only synced data is guaranteed to survive. */
  powerCut(random: Random): void {
    this.directory.cutPower(random);
    this.restart();
    for (const name of this.list()) cutPower(must(this.directory.get(name), "listed"), random);
  }

  /**
   * Simulates a process crash. Completed writes stay readable but unsynced, and in-flight writes
   * may be partial.
   */
  kill(random: Random): void {
    this.directory.endProcess(random);
    this.restart();
    for (const name of this.list()) endProcess(must(this.directory.get(name), "listed"), random);
  }

  /** Fails every in-flight fsync, and kills the process. */
  failSync(random: Random): void {
    for (const inode of this.directory.inodes()) {
      if (inode.pending.some(({ inFlight }) => inFlight)) forget(inode);
    }
    this.kill(random);
  }

  /** Clones the disk's state. In-flight operations never complete on the clone. */
  fork(schedule: Schedule): SimDisk {
    const copy = new SimDisk(schedule, this.now);
    copy.capacity = this.capacity;
    copy.directory = this.directory.fork();
    return copy;
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    this.directory = new Directory();
    this.restart();
  }

  /** Returns the readable content of every file. */
  copy(): ReadonlyMap<string, Uint8Array> {
    return new Map(this.list().map((name) => [name, this.read(name)]));
  }

  /** Durably replaces the whole disk with these files. The node must be stopped. */
  restoreFiles(files: ReadonlyMap<string, Uint8Array>): void {
    this.wipe();
    for (const [name, bytes] of files) this.corrupt(name, bytes.slice());
  }

  /** Durably replaces a file without notifying the process. Null deletes the file. */
  corrupt(name: string, bytes: Uint8Array | null): void {
    this.directory.put(name, bytes && { durable: bytes, pending: [] });
  }

  private freeBytes(): number {
    if (this.capacity === null) return Number.POSITIVE_INFINITY;
    return Math.max(0, this.capacity - this.usedBytes());
  }

  private usedBytes(): number {
    return [...this.directory.inodes()].reduce((sum, it) => sum + lengthOf(it), 0);
  }

  /** Returns the start step of an append, which syncs when it completes. */
  private adding(name: string, bytes: Uint8Array, done: OnDurable): () => StartedOperation {
    return () => {
      const inode = this.directory.get(name) ?? this.create(name);
      if (bytes.length > 0) {
        this.change(inode, { kind: "write", offset: lengthOf(inode), bytes });
      }
      return { end: () => this.syncFile(name, inode, done), inode };
    };
  }

  /** Returns the start step of a write with O_DSYNC, which syncs no other bytes of the file. */
  private writing(
    name: string,
    { offset, bytes }: FilePart,
    done: OnDurable,
  ): () => StartedOperation {
    return () => {
      const inode = this.directory.get(name) ?? this.create(name);
      const isCovered = (change: Change) =>
        change.kind === "write" &&
        change.offset >= offset &&
        change.offset + change.bytes.length <= offset + bytes.length;
      const isSynced = inode.pending.every((each) => each.isForgotten || isCovered(each.change));
      assert(isSynced, () => `${name} has other changes, which this write would not sync`);
      this.change(inode, { kind: "write", offset, bytes });
      return { end: () => this.syncFile(name, inode, done), inode };
    };
  }

  private syncFile(name: string, inode: Inode, done: OnDurable): void {
    sync(inode);
    if (!this.syncedNames.has(name)) this.directory.sync();
    this.syncedNames.add(name);
    done();
  }

  /** Returns whether the bytes fit. If they do not, extends the file by as many as fit. */
  private fits(name: string, { offset, bytes }: FilePart): boolean {
    const inode = this.directory.get(name);
    const added = bytes.subarray(Math.max(0, (inode === undefined ? 0 : lengthOf(inode)) - offset));
    const free = this.freeBytes();
    if (added.length <= free) return true;
    this.writePart(name, added, free);
    return false;
  }

  /** Writes as many whole sectors as fit, and returns the number of bytes written. */
  private writePart(name: string, bytes: Uint8Array, free: number): number {
    const length = free - (free % SECTOR_BYTES);
    if (length === 0) return 0;
    const inode = this.directory.get(name) ?? this.create(name);
    const change = {
      kind: "write",
      offset: lengthOf(inode),
      bytes: bytes.subarray(0, length),
    } as const;
    inode.pending.push({ change, inFlight: false, isForgotten: false });
    return length;
  }

  private retryBlockedWrites(): void {
    for (const again of this.stuck.splice(0)) again();
  }

  private create(name: string): Inode {
    const inode = { durable: new Uint8Array(), pending: [] };
    this.directory.change({ kind: "create", name, inode });
    return inode;
  }

  private change(inode: Inode, change: Change): void {
    inode.pending.push({ change, inFlight: true, isForgotten: false });
  }

  private restart(): void {
    this.lanes = new Map();
    this.syncedNames = new Set();
    this.stuck = [];
    this.life++;
  }

  /** Queues an operation on its file. `begin` starts it and returns its completion step. */
  private run(operation: Operation, begin: () => StartedOperation): void {
    this.enqueue(operation.name, (next) => this.start(operation, begin, next));
  }

  private start(operation: Operation, begin: () => StartedOperation, next: OnDurable): void {
    const { life } = this;
    const { end, inode } = begin();
    this.schedule(operation, (how) => {
      if (life !== this.life) return;
      if (how === "failed") return forget(inode);
      next();
      end();
    });
  }

  private enqueue(name: string, run: (next: OnDurable) => void): void {
    const lane = this.lanes.get(name) ?? { busy: false, waiting: [] };
    this.lanes.set(name, lane);
    const next = () => {
      const waiting = lane.waiting.shift();
      lane.busy = waiting !== undefined;
      waiting?.();
    };
    lane.waiting.push(() => run(next));
    if (!lane.busy) next();
  }
}

function concat(chunks: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}
