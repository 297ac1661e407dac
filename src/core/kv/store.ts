/** The replicated state machine, which applies commands and serves reads. */
import { assert } from "../../lib/assert.ts";
import { type Guard, UNGUARDED } from "../../lib/guard.ts";
import { activeAlarms } from "./alarms.ts";
import { rangeResultOf, type RangeResult, select, type Selection } from "./mvcc/selection.ts";
import { authorizeCommand } from "./auth/authorize.ts";
import { type AuthInfo, Users } from "./auth/users.ts";
import { applyCommand } from "./commands/apply.ts";
import { StateHash } from "./state-hash.ts";
import { decodeCommitted, decodeType, type PlainCommand, type Quota } from "./commands/command.ts";
import type { Change } from "./mvcc/deleted-range.ts";
import { Digest } from "./digest.ts";
import { withCopiedValues } from "./commands/copy-values.ts";
import type { Key } from "./mvcc/key.ts";
import { Keyspace, type RevisionProblem } from "./mvcc/keyspace.ts";
import type { IsSending } from "./mvcc/reclaimer.ts";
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
import { effectOf, hasAmpleSpace, hasRoom, trimHistory, usedBytes, usedParts } from "./quota.ts";
import type { UsedParts } from "./used-parts.ts";
import { NO_QUOTA, rulesOf, type ReplicatedState } from "./state.ts";
import { IdempotencyTable } from "./idempotency.ts";
import { ReplayReader } from "./commands/replay-reader.ts";
import { type KvResult, resultBytes, type SuccessResult } from "./commands/result.ts";
import { freezeState } from "./snapshot/freeze.ts";
import type { FrozenStore } from "./snapshot/writer.ts";
import { SnapshotReader } from "./snapshot/reader.ts";
import { OperationCounts } from "./operation-counts.ts";
import type { Txn } from "./commands/operation.ts";
import { type KeyRange, type PageQuery, type Query, spanOf } from "./mvcc/query.ts";
import { readUsage, type UsageQuery, type UsageReport } from "./mvcc/usage.ts";
import { measureQuotas, type QuotaUse } from "./prefix-growth.ts";
import { NO_PREFIX_QUOTAS, type PrefixQuota } from "./prefix-quotas.ts";
import { type Ages, compactionDue, type Retention } from "./mvcc/retention.ts";
import { RevisionTimes } from "./mvcc/revision-times.ts";
import { FIXED_RULES } from "./rules.ts";
import { TxnReader } from "./commands/txn-reader.ts";
import { type KeyValue, keyValueOf, type Version } from "./mvcc/version.ts";

export type { KvRefusal, KvResult } from "./commands/result.ts";

export type StoreChange = "applied" | "restored" | "users";

/** The number of deleted keys to detach from their leases per slice of about a millisecond. */
const DETACH_BATCH = 64;
/** A command purges this many changes, and two per operation, to keep up with constant load. */
const PURGE_PER_COMMAND = 32;

/**
 * A multi-version map that changes only by `apply`. Deterministic: equal commands in equal order
 * give equal states, results, digests and snapshots on every node.
 */
export class KvStore {
  /** Handles exceptions from listeners, and from changes made outside `RaftNode.turn`. */
  readonly guard: Guard;
  readonly operations = new OperationCounts();
  private hash = new StateHash({ commands: 0, hash: new Digest() });
  private state: ReplicatedState;
  private time = 0;
  private readonly listeners = new Map<(change: StoreChange) => void, IsSending | undefined>();

  /** Tests can override the threshold for bulk deletions: see Keyspace. */
  constructor(bulkDeleteThreshold?: number, guard = UNGUARDED) {
    this.guard = guard;
    this.state = {
      keyspace: new Keyspace(1, bulkDeleteThreshold),
      leases: new Leases(),
      responses: new IdempotencyTable(),
      users: new Users(),
      times: new RevisionTimes(),
      quota: NO_QUOTA,
      format: 1,
      clusterIds: null,
      alarms: [],
      prefixQuotas: NO_PREFIX_QUOTAS,
    };
  }

  /** How many commands were applied. */
  get commands(): number {
    return this.hash.commands;
  }

  /** The state hash. It is equal on nodes that applied the same commands with the same results. */
  get digest(): string {
    return this.hash.text;
  }

  /** The digest after `commands` commands, or null if that is too old or in the future. */
  digestAt(commands: number): string | null {
    return this.hash.at(commands);
  }

  /**
   * Calls `listener` after each command that creates a revision or changes users. `restored` means
   * that a snapshot or a bump left a gap in the history. Returns a function that unsubscribes.
   * A listener that keeps a DeletedRange beyond the call must pass `isSending`.
   */
  listen(listener: (change: StoreChange) => void, isSending?: IsSending): () => void {
    this.listeners.set(listener, isSending);
    return () => void this.listeners.delete(listener);
  }

  /**
   * The changes from `revision` on, in order. `revision` must not be compacted. Consume the result
   * immediately, because a later command may purge changes.
   */
  changesFrom(revision: number): Iterable<Change> {
    assert(revision >= this.compactRevision, "the requested changes are compacted");
    return this.keyspace.changesFrom(revision);
  }

  /**
   * Returns a revision, at or after `revision`, up to which the range is unchanged. `revision` must
   * not be compacted.
   */
  unchangedUntil(range: KeyRange, revision: number): number {
    return unchangedUntil(this.keyspace.index, spanOf(range), revision) ?? this.revision;
  }

  /** The versions that the current revision has written in the range. Consume them immediately. */
  latestChangesIn(range: KeyRange): Iterable<Version> {
    return this.keyspace.index.changedIn(spanOf(range), this.revision - 1);
  }

  /** The current revision. It is 1 in an empty store. */
  get revision(): number {
    return this.keyspace.revision;
  }

  /** The oldest readable revision, or 0 if the store was never compacted. */
  get compactRevision(): number {
    return this.keyspace.compactRevision;
  }

  /** The previous compaction revision, which can differ between nodes. */
  get compactedBefore(): number {
    return this.keyspace.compactedBefore;
  }

  get bumpRevision(): number {
    return this.keyspace.bumpRevision;
  }

  get liveKeys(): number {
    return this.keyspace.liveKeys;
  }

  /** The estimated memory of the current keys and values. */
  get liveBytes(): number {
    return this.keyspace.liveBytes;
  }

  /** The estimated memory of the history. */
  get historyBytes(): number {
    return this.keyspace.historyBytes;
  }

  /**
   * The total size of all versions ever replaced or deleted. Versions replaced while a frozen view
   * is open stay in memory until it is released.
   */
  get replacedBytes(): number {
    return this.keyspace.replacedBytes;
  }

  /** The estimated memory of keys, history and users. */
  get heldBytes(): number {
    return this.liveBytes + this.historyBytes + this.state.users.bytes;
  }

  get lastDeletedBytes(): number {
    return this.keyspace.lastDeletedBytes;
  }

  get quota(): Quota {
    return this.state.quota;
  }

  /** The alarms as of the last command. Some may have expired since: see `activeAlarms`. */
  get alarms(): ReplicatedState["alarms"] {
    return this.state.alarms;
  }

  get prefixQuotas(): readonly PrefixQuota[] {
    return this.state.prefixQuotas.all;
  }

  get clusterIds(): ReplicatedState["clusterIds"] {
    return this.state.clusterIds;
  }

  /** The format that all members understand: see format.ts. */
  get format(): number {
    return this.state.format;
  }

  get usedBytes(): number {
    return usedBytes(this.state);
  }

  get usedParts(): UsedParts {
    return usedParts(this.state);
  }

  effectOf(quota: Quota): ReturnType<typeof effectOf> {
    return effectOf(this.state, quota);
  }

  /** Whether the command would currently pass the quota check. Idempotent replays always do. */
  hasRoom(bytes: Uint8Array): boolean {
    // Leases of deleted keys still count now, but are removed before the next command.
    if (!this.state.leases.isFullyDetached || hasAmpleSpace(this.state)) return true;
    const given = decodeCommitted(bytes);
    const isAuthored = given.type === "as";
    const command = isAuthored ? given.command : given;
    // Authorize first, because a quota error could reveal a key's size to an unauthorized client.
    const author = isAuthored ? given.author : null;
    if (authorizeCommand(this.state, command, author) !== null) return true;
    if (command.type === "once" && this.state.responses.has(command.key)) return true;
    return hasRoom(this.state, command);
  }

  /** Cluster time of the last command. */
  get clusterTime(): number {
    return this.time;
  }

  /** The wall-clock times of revisions. */
  get times(): Pick<RevisionTimes, "timeOf" | "oldest" | "before" | "revisionBefore" | "clocks"> {
    return this.state.times;
  }

  /** Returns an error code if this revision cannot be read, otherwise null. */
  problemAt(revision: number): RevisionProblem | null {
    return this.keyspace.problemAt(revision);
  }

  get(key: Key): KeyValue | null {
    const live = this.keyspace.get(key);
    return live === null ? null : keyValueOf(live);
  }

  /** Reads a key at `revision`, which must be readable. */
  getAt(key: Key, revision: number): KeyValue | null {
    assert(this.problemAt(revision) === null, "the revision is not available");
    const live = this.keyspace.index.at(key, revision);
    return live === null ? null : keyValueOf(live);
  }

  /** The first key at or after `start`, or null if there is none. */
  firstFrom(start: Key): Key | null {
    const [first] = this.keyspace.liveFrom(start);
    return first?.key ?? null;
  }

  /**
   * Runs a query on the current state without yielding. Returns null if the range has more than
   * `keysMax` keys. 10,000 keys take a few milliseconds.
   */
  read(query: Query, keysMax: number): RangeResult | null {
    if (this.sumsOf(query).count > keysMax) return null;
    return rangeResultOf(this.keyspace.liveIn(query), query);
  }

  /** Runs a single-key query on the current state. */
  selectOne(query: Query): Selection {
    assert(query.end === undefined, "selectOne does not accept a range");
    return select(this.keyspace.liveIn(query), query);
  }

  /** The count and estimated memory of the live keys in a range. */
  sumsOf(range: KeyRange): { readonly count: number; readonly bytes: number } {
    return this.keyspace.sumsOf(range);
  }

  /** Read-only access to the leases. */
  get leases(): Pick<
    Leases,
    | "size"
    | "get"
    | "findIncludingHidden"
    | "from"
    | "keysIn"
    | "keyFrom"
    | "spanOf"
    | "due"
    | "ended"
  > {
    return this.state.leases;
  }

  /** Read-only access to the users, roles and tokens. */
  get users(): Pick<Users, "isEnabled" | "revision" | "users" | "roles" | "tokens" | "refusalOf"> {
    return this.state.users;
  }

  /** Runs a read-only transaction in slices. `author` is null for an anonymous client. */
  *readTxn(txn: Txn, author: AuthInfo | null, bytesMax: number): IncrementalRead<KvResult> {
    const { keyspace, revision } = this;
    const result =
      authorizeCommand(this.state, { type: "txn", ...txn }, author) ??
      (yield* keyspace.pinned(revision, new TxnReader(keyspace, bytesMax).read(txn)));
    if (typeof result === "string") return { ok: false, code: result, revision, current: null };
    return { ok: true, revision, current: null, previous: null, deleted: 0, txn: result };
  }

  /** Adds the values that a replayed write has read. The result is null if they are unavailable. */
  readReplay(
    command: PlainCommand,
    cached: SuccessResult,
    bytesMax: number,
  ): IncrementalRead<SuccessResult | null> {
    return new ReplayReader(this.keyspace, cached, bytesMax).read(command);
  }

  /**
   * Runs a query in slices, at a readable revision. The result is null if its keys and values
   * exceed `bytesMax`.
   */
  readQuery(query: Query, revision: number, bytesMax: number): IncrementalRead<Selection | null> {
    const { keyspace } = this;
    return keyspace.pinned(revision, readQuery(keyspace.index, { query, revision, bytesMax }));
  }

  /** Reads one page of a query in slices, at a readable revision. */
  readPage(query: PageQuery, revision: number, bytesMax: number): IncrementalRead<Page> {
    const { keyspace } = this;
    return keyspace.pinned(revision, readPage(keyspace.index, { query, revision, bytesMax }));
  }

  /** Counts the keys and common prefixes on all pages, in slices, at a readable revision. */
  countRange(query: PageQuery, revision: number): IncrementalRead<number> {
    return this.keyspace.pinned(revision, countRange(this.keyspace.index, query, revision));
  }

  /** Reads specific keys in slices, at a readable revision. See `readKeys` in range.ts. */
  readKeys(query: KeysQuery): IncrementalRead<readonly (KeyValue | null)[] | null> {
    return this.keyspace.pinned(query.revision, readKeys(this.keyspace.index, query));
  }

  /** Calls `onPage` with each page of all keys, in order, at a readable revision. */
  readAll(revision: number, onPage: (page: Page) => void): IncrementalRead<void> {
    return this.keyspace.pinned(revision, readAll(this.keyspace.index, revision, onPage));
  }

  /** Measures a prefix in slices, as it is at the first slice. */
  readUsage(query: UsageQuery, withHistory = true): IncrementalRead<UsageReport> {
    return this.keyspace.frozen(({ index, compactRevision }) => {
      const historyFrom = withHistory && this.historyBytes > 0 ? compactRevision : null;
      return readUsage(index, { ...query, historyFrom });
    });
  }

  measureQuotas(quotas = this.prefixQuotas): IncrementalRead<readonly QuotaUse[]> {
    return measureQuotas(this.keyspace.index, quotas);
  }

  /** The revision to compact at under this retention policy, or null if no compaction is due. */
  compactionDue(ages: Ages, retention: Retention): number | null {
    return compactionDue(this.state, ages, retention);
  }

  /**
   * Applies a committed command. Throws AssertionError if it cannot be decoded, with a
   * NewerFormatError as the `cause` if a newer version wrote it.
   */
  apply(bytes: Uint8Array, time: number): KvResult {
    assert(time >= this.time, "cluster time decreased");
    this.time = time;
    const { revision, compactRevision, users } = this;
    const authRevision = users.revision;
    const { leases } = this.state;
    leases.detachPending();
    const { keepsDeleted, keepsSessions } = rulesOf(this.state);
    leases.ended.command = keepsDeleted ? { revision: revision + 1, time } : null;
    if (keepsSessions) users.tokens.dropExpired(time, FIXED_RULES.tokensDroppedMax);
    trimHistory(this.state);
    if (this.alarms.length > 0) this.state.alarms = activeAlarms(this.alarms, this, time);
    const command = decodeCommitted(bytes);
    const result = applyCommand(this.state, command, time);
    this.operations.add(command, result);
    if (this.revision !== revision) this.state.times.note(revision + 1, time);
    if (this.compactRevision !== compactRevision) this.state.times.compact(this.compactRevision);
    this.purgeNow(PURGE_PER_COMMAND + (result.ok ? 2 * (result.txn?.results.length ?? 0) : 0));
    const { liveKeys, liveBytes } = this;
    const { prefixQuotas } = this.state;
    this.hash.add({ command: bytes, time, result, liveKeys, liveBytes, prefixQuotas });
    const isBumped = this.compactRevision > revision;
    if (this.revision !== revision) this.notify(isBumped ? "restored" : "applied");
    if (users.revision !== authRevision) this.notify("users");
    return withCopiedValues(result);
  }

  /**
   * Leases still list bulk-deleted keys until they are detached. This detaches one batch, and
   * returns true if none remain. The next `apply` detaches any remainder.
   */
  settle(): boolean {
    return this.guard.critical(() => this.state.leases.detachPending(DETACH_BATCH));
  }

  /**
   * Frees up to `count` compacted changes. Returns the number freed, which is less than `count` if
   * nothing more can be freed now. 4,096 changes take a few milliseconds.
   */
  purge(count: number): number {
    return this.guard.critical(() => this.purgeNow(count));
  }

  onLogCompacted(): void {
    this.keyspace.onLogCompacted();
  }

  typeOf(command: Uint8Array): string {
    try {
      return decodeType(command);
    } catch {
      return "unreadable";
    }
  }

  /** Estimates the memory that a result retains. */
  resultBytes(result: KvResult): number {
    return resultBytes(result);
  }

  /**
   * Captures the current state, so that it can be encoded incrementally while commands continue.
   */
  freeze(): FrozenStore {
    return freezeState(this.state, { ...this.hash.freeze(), time: this.time }, this.guard);
  }

  /** Drops the keys and leases. Nothing may use the store until a snapshot is committed. */
  clear(): void {
    const keyspace = new Keyspace(1, this.keyspace.bulkDeleteThreshold);
    const responses = new IdempotencyTable();
    this.keyspace.onReplaced();
    this.state = { ...this.state, keyspace, leases: new Leases(), responses };
  }

  /**
   * Returns a reader that builds a state from a snapshot. Its `commit` replaces the current state.
   */
  restorer(): SnapshotReader {
    const { bulkDeleteThreshold } = this.keyspace;
    return new SnapshotReader((state, { time, commands, hash }) => {
      this.keyspace.onReplaced();
      this.state = state;
      this.time = time;
      this.hash = new StateHash({ commands, hash });
      this.notify("restored");
    }, bulkDeleteThreshold);
  }

  private get keyspace(): Keyspace {
    return this.state.keyspace;
  }

  private purgeNow(count: number): number {
    const ended = this.state.leases.ended.purge(this.compactRevision, count);
    const isSending = (at: number) => [...this.listeners.values()].some((each) => each?.(at));
    return Math.max(ended, this.keyspace.purge(count, isSending));
  }

  private notify(change: StoreChange): void {
    for (const listener of this.listeners.keys())
      this.guard.contained("a listener", () => listener(change));
  }
}
