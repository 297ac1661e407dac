/**
 * The applied entries that are not archived yet. The log on disk keeps them while it has room, and
 * the newest are also in memory. See docs/DESIGN-NOTES.md#the-log-archive.
 *
 * On disk, this backlog is limited by the disk's size, by its spare space and by the number of
 * segments. It is also dropped when a snapshot arrives from the leader, or if its files are
 * damaged.
 */
import type { KvStore } from "../../core/kv/store.ts";
import type { Entry } from "../../core/raft/entry.ts";
import type { RaftLog } from "../../core/raft/log.ts";
import {
  asIndex,
  type ClusterTime,
  type SnapshotMeta,
  ZERO_POSITION,
} from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { type LogRead, LogReader } from "../../core/storage/log-reader.ts";
import type { Wal } from "../../core/storage/wal.ts";
import { assert, must } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { type EntryId, NO_DIGEST, type Point } from "../layout/archive-format.ts";
import { type BackupSettings, firstPartBytesOf, partBytesOf } from "./archive-steps.ts";
import { BacklogAge } from "./backlog-age.ts";

/** The heap that an entry takes besides its bytes: its objects and two views. */
const ENTRY_OVERHEAD_BYTES = 300;

/** What the queue needs from its node. */
export interface LogSource {
  readonly core: {
    readonly log: Pick<RaftLog, "applied" | "entryAt" | "lastIndex">;
    readonly snapshot: SnapshotMeta | null;
  };
  readonly store: Pick<
    KvStore,
    "commands" | "digest" | "digestAt" | "revision" | "bumpRevision" | "times"
  >;
  readonly disk: Disk;
  readonly wal: Pick<Wal, "durable" | "write" | "retainFrom" | "removedIndex">;
}

interface QueueDeps {
  readonly source: LogSource;
  readonly settings: BackupSettings;
  readonly clock: Clock;
  readonly wallClock: () => number;
}

/** What is known about the log up to an entry, without the bytes of that entry. */
interface Checkpoint extends EntryId {
  /** A running total of the entries' sizes. Only differences have a meaning. */
  readonly offset: number;
  /** The store had at least this revision. */
  readonly revision: number;
  /** Only a checkpoint with a digest can end a part. */
  readonly digest?: string;
}

export interface PartContent {
  readonly entries: readonly Entry[];
  readonly digest: string;
}

const START: Checkpoint = { ...ZERO_POSITION, time: 0 as ClusterTime, offset: 0, revision: 0 };

export class ArchiveQueue {
  readonly #deps: QueueDeps;
  readonly #reader: LogReader;
  readonly #age: BacklogAge;
  /** The queue begins after this entry. */
  #released = START;
  #last = START;
  /** Where parts can begin and end, in the order of the log. About a first part apart. */
  #checkpoints: Checkpoint[] = [];
  /** The entries in memory, which follow `#cacheBase`. */
  #cache: { readonly entry: Entry; readonly checkpoint: Checkpoint }[] = [];
  #cacheBase = START;
  /** Reads from the disk that begin before this entry have failed. */
  #unreadableIndex = 0;
  /** The last part that needed the disk, so that a failing upload does not read it again. */
  #storedPart: PartContent | null = null;
  #hasReleased = false;

  constructor(deps: QueueDeps) {
    this.#deps = deps;
    this.#reader = new LogReader(deps.source.disk, deps.source.wal);
    this.#age = new BacklogAge(deps);
  }

  get lastIndex(): number {
    return this.#last.index;
  }

  /** The entries up to this one are neither in memory nor on disk. */
  get droppedIndex(): number {
    const onDisk = Math.max(this.#deps.source.wal.removedIndex, this.#unreadableIndex);
    return Math.min(onDisk, this.#cacheBase.index);
  }

  /** The memory that all entries would take. */
  get bytes(): number {
    return memoryBetween(this.#released, this.#last);
  }

  /** The size of all entries in the archive's files. */
  get encodedBytes(): number {
    return this.#last.offset - this.#released.offset;
  }

  /** The entries that were released as archived reach at least this revision. */
  get releasedRevision(): number {
    return this.#released.revision;
  }

  /** For how long the oldest entry has waited. */
  get ageMs(): number {
    return this.#age.ms;
  }

  /** Whether the end of the archive has been found in this log. */
  get hasReleased(): boolean {
    return this.#hasReleased;
  }

  /** Like `ageMs`, if the entries up to `index` are archived. The next one may need `find`. */
  ageAfter(index: number): number {
    if (index >= this.lastIndex) return 0;
    const next = this.at(index + 1);
    return next === null ? this.ageMs : this.#age.of(next);
  }

  /** States the order of the queue's positions, and throws if it is broken. */
  validate(): void {
    const [released, base, last] = [this.#released, this.#cacheBase, this.#last];
    assert(this.droppedIndex <= base.index, "a cached entry counts as dropped");
    assert(released.index <= base.index, "an archived entry is cached");
    assert(base.index + this.#cache.length === last.index, "the cache does not end with the queue");
    assert(last.index <= this.#deps.source.core.log.applied, "a queued entry is not applied");
    const indexes = [...this.#checkpoints.map(({ index }) => index), last.index + 1];
    const isAscending = indexes.every((index, at) => index > (indexes[at - 1] ?? -1));
    assert(isAscending, "the checkpoints are out of order, or after the last entry");
  }

  /** Takes the entries that were applied since the last call. Returns whether a tick is due. */
  collect(): boolean {
    const { source, settings } = this.#deps;
    const { core, store } = source;
    if (core.log.applied === this.lastIndex) return false;
    const fullParts = this.#fullParts;
    const previous = this.#last;
    const entries: Entry[] = [];
    const after = Math.max(this.lastIndex, core.snapshot?.index ?? 0);
    for (let index = after + 1; index <= core.log.applied; index++)
      entries.push(core.log.entryAt(asIndex(index)));
    let commands = store.commands - entries.filter(({ kind }) => kind === "command").length;
    if (core.snapshot !== null && after > this.lastIndex) this.#skipTo(core.snapshot, commands);
    for (const entry of entries) {
      if (entry.kind === "command") commands++;
      const { revision } = entry.index === core.log.applied ? store : this.#last;
      this.#last = checkpointOf(entry, this.#last.offset + entry.bytes.length, revision);
      this.#cache.push({ entry, checkpoint: this.#last });
      const bytes = memoryBetween(this.#partEnd, this.#last);
      const digest = bytes >= firstPartBytesOf(settings) ? store.digestAt(commands) : null;
      if (digest !== null) this.#add([{ ...this.#last, digest }]);
    }
    this.#age.noteApplied(this.#last);
    if (this.#age.first === null) {
      const before = previous === START ? this.#released : previous;
      this.#age.countFrom(this.at(previous.index + 1) ?? before);
    }
    while (memoryBetween(this.#cacheBase, this.#last) > settings.queueBytesMax)
      this.#evict(Math.ceil(this.#cache.length / 4));
    const hasSkipped = after > previous.index;
    return hasSkipped || this.#fullParts > fullParts;
  }

  /** Returns null if the entry was dropped, is not applied yet, or needs `find` first. */
  at(index: number): Checkpoint | null {
    if (index < this.droppedIndex) return null;
    if (index === this.#cacheBase.index) return this.#cacheBase;
    const cached = this.#cache[index - this.#cacheBase.index - 1]?.checkpoint;
    return cached ?? this.#checkpoints.find((each) => each.index === index) ?? null;
  }

  /** Makes the entry known to `at` until a later one is released, if this node has it. */
  async find(index: number): Promise<void> {
    if (index > this.lastIndex || index < this.droppedIndex) return;
    const known = this.at(index);
    this.#add(known === null ? await this.#scan(index) : [known]);
  }

  /** Runs at the start. Until the end of the archive is known, any stored entry may be waiting. */
  async countFromOldest(): Promise<void> {
    const { source, clock } = this.#deps;
    this.#age.start(source.core.log.lastIndex);
    if (source.core.snapshot === null) return;
    const oldest = await new Promise<Entry | null>((resolve) => {
      this.#reader.readOldest((entry) => clock.defer(() => resolve(entry)));
    });
    if (oldest === null || this.#hasReleased) return;
    const { index, term, time } = oldest;
    if (index < (this.#age.first?.index ?? 0)) this.#age.countFrom({ index, term, time });
  }

  /** The encoded size of the entries after `from` and up to `to`, or 0 if either is unknown. */
  sizeBetween(from: number, to: number): number {
    const [first, last] = [this.at(from), this.at(to)];
    return first === null || last === null ? 0 : Math.max(0, last.offset - first.offset);
  }

  /** The entries after `index` that fit in `bytesMax`, or a first part. Null if any is lost. */
  async partAfter(index: number, bytesMax: number): Promise<PartContent | null> {
    const { source } = this.#deps;
    const from = must(this.at(index), "a part would leave a hole");
    const ends = [
      ...this.#checkpoints.filter((each) => each.index > index && each.digest !== undefined),
      { ...this.#last, digest: source.store.digest },
    ];
    const fitting = ends.findLast((each) => memoryBetween(from, each) <= bytesMax);
    const end = must(fitting ?? ends[0], "nothing to archive");
    const kept = this.#storedPart?.entries ?? [];
    if (kept[0]?.index === index + 1 && kept.at(-1)?.index === end.index) return this.#storedPart;
    const cached = this.#cache
      .map(({ entry }) => entry)
      .filter((entry) => entry.index > index && entry.index <= end.index);
    const last = cached.length === 0 ? end : this.#cacheBase;
    const stored: Entry[] = [];
    const onEntry = (entry: Entry): void =>
      void stored.splice(entry.index - index - 1, stored.length, entry);
    if (last.index > index && !(await this.#read({ first: index + 1, last, onEntry }))) return null;
    this.#add([end]);
    const part = { entries: stored.concat(cached), digest: end.digest ?? NO_DIGEST };
    this.#storedPart = stored.length > 0 ? part : null;
    return part;
  }

  /** Drops the entries up to `index`, which are archived. */
  release(index: number): void {
    if (index !== this.#released.index) this.#storedPart = null;
    this.#hasReleased = true;
    this.#released = must(this.at(index), "an unknown entry is released");
    const later = this.#checkpoints.filter((each) => each.index > index);
    this.#checkpoints = [this.#released, ...later];
    this.#evict(index - this.#cacheBase.index);
    // After a restart, the last archived entry shows whether the archive is from this log.
    this.#deps.source.wal.retainFrom(index);
    if (index === this.lastIndex) this.#age.countFrom(null);
    else if (this.#age.first?.index !== index + 1)
      this.#age.countFrom(this.at(index + 1) ?? this.#released);
  }

  /** The node has started from a snapshot, or has installed one. */
  #skipTo(snapshot: SnapshotMeta, commands: number): void {
    const digest = this.#deps.source.store.digestAt(commands) ?? NO_DIGEST;
    const start = { ...checkpointOf(snapshot, 0, this.releasedRevision), digest };
    [this.#released, this.#cacheBase, this.#last] = [start, start, start];
    [this.#checkpoints, this.#cache] = [[start], []];
  }

  /**
   * Reads the checkpoints from `first` to the next known one. After a restart, that can span many
   * parts. Their digests are unknown, and their offsets also count overwritten entries.
   */
  async #scan(first: number): Promise<Checkpoint[]> {
    const next = this.#checkpoints.find(({ index }) => index > first) ?? this.#last;
    const last = next.index < this.#cacheBase.index ? next : this.#cacheBase;
    const previous = this.#checkpoints.findLast(({ index }) => index < first);
    const revision = previous?.revision ?? 0;
    const partBytes = previous === undefined ? firstPartBytesOf(this.#deps.settings) : Infinity;
    const found: Checkpoint[] = [];
    let offset = 0;
    const onEntry = (entry: Entry): void => {
      while ((found.at(-1)?.index ?? 0) >= entry.index) found.pop();
      offset += entry.bytes.length;
      const [before, checkpoint] = [found.at(-1), checkpointOf(entry, offset, revision)];
      if (before !== undefined && memoryBetween(before, checkpoint) >= partBytes)
        found.push({ ...checkpoint, digest: NO_DIGEST });
      // The entry after the end of the archive tells the age of the backlog.
      else if (entry.index <= first + 1) found.push(checkpoint);
    };
    if (!(await this.#read({ first, last, onEntry }))) return [];
    return found.map((each) => ({ ...each, offset: each.offset - offset + last.offset }));
  }

  async #read(read: Omit<LogRead, "done">): Promise<boolean> {
    const isComplete = await new Promise<boolean>((resolve) => {
      this.#reader.read({ ...read, done: (ok) => this.#deps.clock.defer(() => resolve(ok)) });
    });
    if (!isComplete) this.#unreadableIndex = Math.max(this.#unreadableIndex, read.first + 1);
    return isComplete;
  }

  #add(checkpoints: readonly Checkpoint[]): void {
    const { droppedIndex } = this;
    this.#checkpoints = [...this.#checkpoints, ...checkpoints]
      .sort((one, other) => one.index - other.index)
      .filter(({ index }, at, all) => index >= droppedIndex && index !== all[at - 1]?.index);
  }

  get #partEnd(): Checkpoint {
    return this.#checkpoints.findLast(({ digest }) => digest !== undefined) ?? this.#released;
  }

  get #fullParts(): number {
    const bytes = memoryBetween(this.#released, this.#partEnd);
    return Math.floor(bytes / partBytesOf(this.#deps.settings));
  }

  #evict(count: number): void {
    this.#cacheBase = this.#cache.splice(0, count).at(-1)?.checkpoint ?? this.#cacheBase;
  }
}

function checkpointOf(entry: EntryId, offset: number, revision: number): Checkpoint {
  return { index: entry.index, term: entry.term, time: entry.time, offset, revision };
}

/** The first entries that fit in `bytesMax`, or that fill half of it. A cut part has no digest. */
export function startOf(part: PartContent, bytesMax: number): PartContent {
  let bytes = 0;
  const count = part.entries.findIndex((entry) => {
    const isHalfFull = bytes > bytesMax / 2;
    bytes += entry.bytes.length + ENTRY_OVERHEAD_BYTES;
    return isHalfFull && bytes > bytesMax;
  });
  return count < 0 ? part : { entries: part.entries.slice(0, count), digest: NO_DIGEST };
}

type Extent = Pick<Point, "index" | "offset">;

export function memoryBetween(from: Extent, to: Extent): number {
  return to.offset - from.offset + ENTRY_OVERHEAD_BYTES * (to.index - from.index);
}
