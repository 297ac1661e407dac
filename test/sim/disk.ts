/**
 * A disk in memory that forgets what was not synced.
 *
 * It keeps apart what programs can read and what would survive a power cut. A power cut may leave
 * of an unsynced write any of its sectors, with zeros where the others would be, and any length of
 * the file in between; unsynced creations, renames, removals and truncations may each be kept or
 * lost. A failed fsync leaves what it should have written in the cache, and nowhere else.
 * All these choices come from a Random: a seed makes one history, `everyPath` makes them all.
 */
import { must } from "../../src/lib/assert.ts";
import type { Random } from "../../src/lib/random.ts";
import {
  type Disk,
  type Done,
  type FileEnd,
  type Range,
  RESERVE,
  type DiskSpace,
} from "../../src/storage/disk.ts";
import { StorageError } from "../../src/storage/storage-error.ts";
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

/** Something that takes time. */
export interface Operation {
  readonly kind: "read" | "append" | "replace" | "rename";
  readonly name: string;
  /** How many bytes it moves. */
  readonly bytes: number;
}

/**
 * Told of each operation that begins; calls `complete` when it should end. Never means: hung. An
 * operation that has `failed` is never answered, and the process must end with it.
 */
export type Schedule = (operation: Operation, complete: Complete) => void;
export type Complete = (how?: "failed") => void;

/** An operation that was begun: what its end does, and which file it changes. */
interface Begun {
  readonly end: () => void;
  readonly inode: Inode | null;
}

/** The calls for one file begin one after another. */
interface Lane {
  busy: boolean;
  readonly waiting: (() => void)[];
}

/** What a disk without a limit is taken for, so that no test writes a large reserve. */
const ROOMY = {
  free: Number.MAX_SAFE_INTEGER,
  freeOnDisk: Number.MAX_SAFE_INTEGER,
  total: 100_000,
};

export class SimDisk implements Disk {
  private readonly schedule: Schedule;
  private directory = new Directory();
  private lanes = new Map<string, Lane>();
  /** Files whose name this process has synced. */
  private entered = new Set<string>();
  /** Calls of a process that has died are never answered. */
  private life = 0;
  /** How much fits on it; null: everything. */
  private capacity: number | null = null;
  /** Writes for which there was no room. */
  private stuck: (() => void)[] = [];

  constructor(schedule: Schedule) {
    this.schedule = schedule;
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
      // Before a removal that waits for it.
      const bytes = this.read(name, range);
      return { end: () => done(bytes), inode: null };
    });
  }

  append(name: string, chunks: readonly Uint8Array[], done: Done): void {
    const operation = { kind: "append", name, bytes: 0 } as const;
    const write = (bytes: Uint8Array, next: Done): void => {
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
      if (!this.directory.get(RESERVE)) return void this.stuck.push(again);
      this.directory.change({ kind: "remove", name: RESERVE });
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

  replaceEnd(name: string, { offset, bytes }: FileEnd, done: Done): void {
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
    if (capacity === null) return ROOMY;
    const free = this.freeBytes();
    return { free, freeOnDisk: free, total: capacity };
  }

  /** From now on so much fits on it: others have taken room, or given it back. */
  resize(capacity: number | null): void {
    this.capacity = capacity;
    this.unstick();
  }

  /** Others take all room but so much; null: they give it back. */
  limit(free: number | null): void {
    this.resize(free === null ? null : this.usedBytes() + free);
  }

  /** Whether a write waits for room. */
  get isStuck(): boolean {
    return this.stuck.length > 0;
  }

  rename(from: string, to: string, done: Done): void {
    this.run({ kind: "rename", name: from, bytes: 0 }, () => {
      const inode = must(this.directory.get(from), "no such file");
      this.directory.change({ kind: "rename", name: from, to, inode });
      this.entered.delete(from);
      this.entered.delete(to);
      this.unstick();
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
      this.entered.delete(name);
      this.unstick();
      next();
    });
  }

  /** Power is cut, and comes back: only what was synced is sure to be there. */
  powerCut(random: Random): void {
    this.directory.cutPower(random);
    this.restart();
    for (const name of this.list()) cutPower(must(this.directory.get(name), "listed"), random);
  }

  /**
   * The process dies, the machine goes on: what was written can be read but is no more durable than
   * before, and what was being written may be there in part.
   */
  kill(random: Random): void {
    this.directory.endProcess(random);
    this.restart();
    for (const name of this.list()) endProcess(must(this.directory.get(name), "listed"), random);
  }

  /** Whatever fsync is under way fails, and the process ends. */
  failSync(random: Random): void {
    for (const inode of this.directory.inodes()) {
      if (inode.pending.some(({ inFlight }) => inFlight)) forget(inode);
    }
    this.kill(random);
  }

  /** The disk of a machine that is in the same state. Nothing that is under way there ends here. */
  fork(schedule: Schedule): SimDisk {
    const copy = new SimDisk(schedule);
    copy.capacity = this.capacity;
    copy.directory = this.directory.fork();
    return copy;
  }

  /** Another disk is in its place, with nothing on it. */
  wipe(): void {
    this.directory = new Directory();
    this.restart();
  }

  /** Copies of all files, as a program would make them. */
  copy(): ReadonlyMap<string, Uint8Array> {
    return new Map(this.list().map((name) => [name, this.read(name)]));
  }

  /** While nobody uses it: it holds these files, durably, and no others. */
  putBack(files: ReadonlyMap<string, Uint8Array>): void {
    this.wipe();
    for (const [name, bytes] of files) this.corrupt(name, bytes.slice());
  }

  /** Replaces a file, durably, behind everybody's back. Null: it is gone. */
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

  /** Writes at the end of the file, to be synced. */
  private adding(name: string, bytes: Uint8Array, done: Done): () => Begun {
    return () => {
      const inode = this.directory.get(name) ?? this.create(name);
      if (bytes.length > 0) {
        this.change(inode, { kind: "write", offset: lengthOf(inode), bytes });
      }
      const end = () => {
        sync(inode);
        if (!this.entered.has(name)) this.directory.sync();
        this.entered.add(name);
        done();
      };
      return { end, inode };
    };
  }

  /** A write that finds too little room takes what there is. Returns how much that was. */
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

  private unstick(): void {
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
    this.entered = new Set();
    this.stuck = [];
    this.life++;
  }

  /** Runs an operation when its file is free: `begin` does it, and returns what its end does. */
  private run(operation: Operation, begin: () => Begun): void {
    this.enqueue(operation.name, (next) => this.start(operation, begin, next));
  }

  private start(operation: Operation, begin: () => Begun, next: Done): void {
    const { life } = this;
    const { end, inode } = begin();
    this.schedule(operation, (how) => {
      if (life !== this.life) return;
      if (how === "failed") return forget(inode);
      next();
      end();
    });
  }

  private enqueue(name: string, run: (next: Done) => void): void {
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
