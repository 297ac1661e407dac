/** The state machine: commands in, results out, the same on every node. */
import { AssertionError, assert } from "../lib/assert.ts";
import { MalformedError } from "../lib/bytes.ts";
import { type Guard, UNGUARDED } from "../lib/guard.ts";
import { activeAlarms } from "./alarms.ts";
import { answer, type RangeResult, select, type Selection } from "./mvcc/answer.ts";
import { recordsOf } from "./auth/codec.ts";
import { refusalOfCommand } from "./auth/needs.ts";
import { type Author, Users } from "./auth/users.ts";
import { applyCommand } from "./commands/apply.ts";
import { StateHash } from "./state-hash.ts";
import { type Command, decodeCommand, decodeType, type Quota } from "./commands/command.ts";
import type { Change } from "./mvcc/deleted-range.ts";
import { Digest } from "./digest.ts";
import { keptResult } from "./commands/kept-result.ts";
import type { Key } from "./mvcc/key.ts";
import { Keyspace, type RevisionProblem } from "./mvcc/keyspace.ts";
import { Leases } from "./leases.ts";
import {
  countRange,
  type KeysQuery,
  type Page,
  readKeys,
  readPage,
  readAll,
  readQuery,
  type IncrementalRead,
  unchangedUntil,
} from "./mvcc/range.ts";
import {
  hasPlenty,
  hasRoom,
  NO_QUOTA,
  rulesOf,
  type State,
  trimHistory,
  usedBytes,
} from "./quota.ts";
import { IdempotencyTable } from "./idempotency.ts";
import { type KvResult, resultBytes } from "./commands/result.ts";
import { encodeSnapshot, type FrozenStore } from "./snapshot/writer.ts";
import { SnapshotReader } from "./snapshot/reader.ts";
import type { Txn } from "./commands/operation.ts";
import { type KeyRange, type PageQuery, type Query, spanOf } from "./mvcc/query.ts";
import { type Retention, Timeline } from "./mvcc/retention.ts";
import { FIXED } from "./rules.ts";
import { TxnReader } from "./commands/txn-reader.ts";
import { type KeyValue, keyValueOf } from "./mvcc/version.ts";

export type { KvRefusal, KvResult } from "./commands/result.ts";

export type StoreChange = "applied" | "restored" | "users";

/** Keys that are taken off their leases at once: so many take about a millisecond. */
const SETTLED_AT_ONCE = 64;
/** Freed with each command, so that memory follows the compaction even where all are busy. */
const PURGE_PER_COMMAND = 32;

/**
 * A multi-version map that changes only by `apply`. Deterministic: equal commands in equal order
 * give equal states, results, digests and snapshots on every node.
 */
export class KvStore {
  /** For the changes that callers make outside the node's turn, and for listeners. */
  readonly guard: Guard;
  private hash = new StateHash({ commands: 0, hash: new Digest() });
  private state: State;
  private time = 0;
  private readonly timeline = new Timeline();
  private readonly listeners = new Set<(change: StoreChange) => void>();

  /** `deletedSinglyMax`: see Keyspace; for tests. */
  constructor(deletedSinglyMax?: number, guard = UNGUARDED) {
    this.guard = guard;
    this.state = {
      keyspace: new Keyspace(1, deletedSinglyMax),
      leases: new Leases(),
      responses: new IdempotencyTable(),
      users: new Users(),
      quota: NO_QUOTA,
      format: 1,
      clusterIds: null,
      alarms: [],
    };
  }

  /** How many commands were applied. */
  get commands(): number {
    return this.hash.commands;
  }

  /** Changes with every command: equal on all nodes that have applied the same, to the same end. */
  get digest(): string {
    return this.hash.text;
  }

  /** What the digest was after so many commands; null: that is too long ago, or yet to come. */
  digestAt(commands: number): string | null {
    return this.hash.at(commands);
  }

  /**
   * Calls `listener` after every command that made a new revision or changed users, until the
   * returned function is called. `restored`: the history has a gap, by a snapshot or a bump.
   */
  listen(listener: (change: StoreChange) => void): () => void {
    this.listeners.add(listener);
    return () => {
      this.listeners.delete(listener);
    };
  }

  /**
   * The changes from `revision` on, which must not be older than the compaction revision, in order:
   * one after another where they share a revision. Read it at once: a later command may purge.
   */
  changesFrom(revision: number): Iterable<Change> {
    assert(revision >= this.compactRevision, "these changes are compacted");
    return this.keyspace.changesFrom(revision);
  }

  /** See `unchangedUntil` in range.ts. `revision` must be one that `changesFrom` can follow. */
  unchangedUntil(range: KeyRange, revision: number): number {
    return unchangedUntil(this.keyspace.index, spanOf(range), revision) ?? this.revision;
  }

  /** The number of the last change; 1 while there was none. */
  get revision(): number {
    return this.keyspace.revision;
  }

  /** The oldest revision that can be read; 0: all can. */
  get compactRevision(): number {
    return this.keyspace.compactRevision;
  }

  /** As in Keyspace. */
  get compactedBefore(): number {
    return this.keyspace.compactedBefore;
  }

  get bumpRevision(): number {
    return this.keyspace.bumpRevision;
  }

  get liveKeys(): number {
    return this.keyspace.liveKeys;
  }

  /** What the present keys and values account for in memory, about. */
  get liveBytes(): number {
    return this.keyspace.liveBytes;
  }

  /** What only reads of the past need in memory, about. */
  get historyBytes(): number {
    return this.keyspace.historyBytes;
  }

  /** What has been replaced and deleted so far: an open `freeze` keeps what came after it. */
  get replacedBytes(): number {
    return this.keyspace.replacedBytes;
  }

  /** The memory of the state, about. */
  get heldBytes(): number {
    return this.liveBytes + this.historyBytes + this.state.users.bytes;
  }

  get lastDeletedBytes(): number {
    return this.keyspace.lastDeletedBytes;
  }

  get quota(): Quota {
    return this.state.quota;
  }

  /** It may include one that has ended since the last command: see `activeAlarms`. */
  get alarms(): State["alarms"] {
    return this.state.alarms;
  }

  get clusterIds(): State["clusterIds"] {
    return this.state.clusterIds;
  }

  /** The format that all members understand: see format.ts. */
  get format(): number {
    return this.state.format;
  }

  get usedBytes(): number {
    return usedBytes(this.state);
  }

  /** Whether a command would not be refused with NO_SPACE now; replays never are. */
  hasRoom(bytes: Uint8Array): boolean {
    // Leases whose keys are gone still count, but they go before the next command.
    if (!this.state.leases.isSettled || hasPlenty(this.state)) return true;
    const given = decode(bytes);
    const isAuthored = given.type === "as";
    const command = isAuthored ? given.command : given;
    // Otherwise the room would tell clients without rights of the key.
    const author = isAuthored ? given.author : null;
    if (refusalOfCommand(this.state, command, author) !== null) return true;
    if (command.type === "once" && this.state.responses.has(command.key)) return true;
    return hasRoom(this.state, command);
  }

  /** Cluster time of the last command. */
  get clusterTime(): number {
    return this.time;
  }

  /** As in Keyspace. */
  problemAt(revision: number): RevisionProblem | null {
    return this.keyspace.problemAt(revision);
  }

  get(key: Key): KeyValue | null {
    const live = this.keyspace.get(key);
    return live === null ? null : keyValueOf(live);
  }

  /** The key as it was at a revision that `problemAt` accepts. */
  getAt(key: Key, revision: number): KeyValue | null {
    assert(this.problemAt(revision) === null, "reading a revision that is not there");
    const live = this.keyspace.index.at(key, revision);
    return live === null ? null : keyValueOf(live);
  }

  /** The first key from `start` on; null: there is none. */
  firstFrom(start: Key): Key | null {
    const [first] = this.keyspace.liveFrom(start);
    return first?.key ?? null;
  }

  /**
   * Answers a query about the keys as they are now, at once; null: its range has more than
   * `keysMax` keys. 10,000 take about a millisecond.
   */
  read(query: Query, keysMax: number): RangeResult | null {
    if (this.sumsOf(query).count > keysMax) return null;
    return answer(this.keyspace.liveIn(query), query);
  }

  /** Answers a query about one key as it is now. */
  selectOne(query: Query): Selection {
    assert(query.end === undefined, "a range is read in slices");
    return select(this.keyspace.liveIn(query), query);
  }

  /** As in Keyspace. */
  sumsOf(range: KeyRange): { readonly count: number; readonly bytes: number } {
    return this.keyspace.sumsOf(range);
  }

  /** To read only. */
  get leases(): Pick<
    Leases,
    "size" | "get" | "any" | "from" | "keysIn" | "keyFrom" | "spanOf" | "due"
  > {
    return this.state.leases;
  }

  /** To read only. */
  get users(): Pick<Users, "isEnabled" | "revision" | "users" | "roles" | "tokens" | "refusalOf"> {
    return this.state.users;
  }

  /** Runs a read-only transaction, a slice at a time. `author`: null if the client is anonymous. */
  *readTxn(txn: Txn, author: Author | null, bytesMax: number): IncrementalRead<KvResult> {
    const { keyspace, revision } = this;
    const result =
      refusalOfCommand(this.state, { type: "txn", ...txn }, author) ??
      (yield* keyspace.pinned(revision, new TxnReader(keyspace, bytesMax).read(txn)));
    if (typeof result === "string") return { ok: false, code: result, revision, current: null };
    return { ok: true, revision, current: null, previous: null, deleted: 0, txn: result };
  }

  /**
   * Answers a query at a revision that `problemAt` accepts, a slice at a time; null: the answer
   * has more than `bytesMax` bytes of keys and values.
   */
  answer(query: Query, revision: number, bytesMax: number): IncrementalRead<Selection | null> {
    const { keyspace } = this;
    return keyspace.pinned(revision, readQuery(keyspace.index, { query, revision, bytesMax }));
  }

  /** Reads a page of a query, a slice at a time, at a revision that `problemAt` accepts. */
  readPage(query: PageQuery, revision: number, bytesMax: number): IncrementalRead<Page> {
    const { keyspace } = this;
    return keyspace.pinned(revision, readPage(keyspace.index, { query, revision, bytesMax }));
  }

  /** Counts the keys and common prefixes on all pages. Otherwise as `readPage`. */
  countRange(query: PageQuery, revision: number): IncrementalRead<number> {
    return this.keyspace.pinned(revision, countRange(this.keyspace.index, query, revision));
  }

  /** Reads keys, as `readKeys` says; otherwise as `readPage`. */
  readKeys(query: KeysQuery): IncrementalRead<readonly (KeyValue | null)[] | null> {
    return this.keyspace.pinned(query.revision, readKeys(this.keyspace.index, query));
  }

  /** Calls `tell` with every key as it was at a revision, in order; otherwise as `readPage`. */
  readAll(revision: number, tell: (page: Page) => void): IncrementalRead<void> {
    return this.keyspace.pinned(revision, readAll(this.keyspace.index, revision, tell));
  }

  /**
   * Where to compact, given the cluster time now; null: nothing is too old or too much. By age the
   * answer is rough, and after a restart nothing is old.
   */
  compactionDue(now: number, retention: Retention): number | null {
    const { ageMs, scarceBytesMax = retention.bytesMax } = retention;
    const isScarce = this.quota.isDiskLow || this.quota === NO_QUOTA;
    const bytesMax = isScarce ? scarceBytesMax : retention.bytesMax;
    const byAge = this.timeline.revisionBefore(now - ageMs) ?? 0;
    const isLarge = this.historyBytes > bytesMax;
    const bySize = isLarge ? (this.keyspace.revisionLeaving(bytesMax) ?? 0) : 0;
    const revision = Math.max(byAge, bySize);
    return revision > Math.max(this.compactRevision, 1) ? revision : null;
  }

  /**
   * Applies a command. One that cannot be read was written by a newer version (then the `cause` of
   * the AssertionError is a NewerFormatError), or is a bug.
   */
  apply(bytes: Uint8Array, time: number): KvResult {
    assert(time >= this.time, "cluster time goes back");
    this.time = time;
    const { revision, compactRevision, users } = this;
    const authRevision = users.revision;
    this.state.leases.settle();
    if (rulesOf(this.state).keepsSessions) users.tokens.dropEnded(time, FIXED.tokensDroppedMax);
    trimHistory(this.state);
    if (this.alarms.length > 0) this.state.alarms = activeAlarms(this.alarms, this, time);
    const result = applyCommand(this.state, decode(bytes), time);
    this.timeline.note(time, this.revision);
    if (this.compactRevision !== compactRevision) this.timeline.compact(this.compactRevision);
    this.keyspace.purge(PURGE_PER_COMMAND);
    const { liveKeys, liveBytes } = this;
    this.hash.add({ command: bytes, time, result, liveKeys, liveBytes });
    const isBumped = this.compactRevision > revision;
    if (this.revision !== revision) this.tell(isBumped ? "restored" : "applied");
    if (users.revision !== authRevision) this.tell("users");
    return keptResult(result);
  }

  /**
   * Does a part of what the last command has left: to take the keys that it deleted off their
   * leases, which are listed until then. Returns whether that was all. `apply` does the rest of it.
   */
  settle(): boolean {
    return this.guard.critical(() => this.state.leases.settle(SETTLED_AT_ONCE));
  }

  /**
   * Frees the memory of up to `count` compacted changes, and returns how many: fewer if no more can
   * be freed now. 4,096 take some milliseconds.
   */
  purge(count: number): number {
    return this.guard.critical(() => this.keyspace.purge(count));
  }

  typeOf(command: Uint8Array): string {
    try {
      return decodeType(command);
    } catch {
      return "unreadable";
    }
  }

  /** See `resultBytes`. */
  resultBytes(result: KvResult): number {
    return resultBytes(result);
  }

  /** The state as it is now, to be encoded bit by bit while this one goes on. */
  freeze(): FrozenStore {
    const { keyspace, leases, responses, users, quota, format, clusterIds } = this.state;
    const view = this.guard.critical(() => {
      leases.settle();
      return keyspace.freeze();
    });
    const fields = {
      ...this.hash.freeze(),
      time: this.time,
      leases: leases.freeze(),
      nextLease: leases.nextId,
      responses: responses.freeze(),
      users: recordsOf(users),
      quota,
      format,
      clusterIds,
      alarms: this.alarms,
    };
    return {
      view,
      fields,
      chunks: () => encodeSnapshot(view, fields),
      release: () => this.guard.critical(() => keyspace.release(view)),
    };
  }

  /** Drops the keys and leases. Nothing may use the store until a snapshot is committed. */
  clear(): void {
    const keyspace = new Keyspace(1, this.keyspace.deletedSinglyMax);
    const responses = new IdempotencyTable();
    this.state = { ...this.state, keyspace, leases: new Leases(), responses };
  }

  /** Reads a snapshot beside the present state, which `commit` replaces. */
  restorer(): SnapshotReader {
    const { deletedSinglyMax } = this.keyspace;
    return new SnapshotReader((state, { time, commands, hash }) => {
      this.state = state;
      this.time = time;
      this.hash = new StateHash({ commands, hash });
      this.timeline.clear();
      this.timeline.note(time, state.keyspace.revision);
      this.tell("restored");
    }, deletedSinglyMax);
  }

  private get keyspace(): Keyspace {
    return this.state.keyspace;
  }

  private tell(change: StoreChange): void {
    for (const listener of this.listeners)
      this.guard.contained("a listener", () => listener(change));
  }
}

function decode(bytes: Uint8Array): Command {
  try {
    return decodeCommand(bytes);
  } catch (cause) {
    if (!(cause instanceof MalformedError)) throw cause;
    throw new AssertionError(`a committed command cannot be read: ${cause.message}`, { cause });
  }
}
