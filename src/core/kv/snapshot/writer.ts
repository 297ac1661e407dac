/**
 * Encodes a frozen state as the chunks of a snapshot. reader.ts decodes them.
 *
 * The chunks contain the history: the keys as they were just before the compaction revision, and
 * then every change since. A restore replays these changes. Equal states have equal chunks,
 * on every node and after any number of restores.
 *
 * A chunk is a type byte followed by records of that type, in the notation of docs/STORAGE.md.
 * Chunks appear in this order:
 *
 * ```
 * 1 header    stateFormat:u8, revision, compactRevision, clusterTimeMs,
 *             nextLeaseId, commandCount, digest:u64,
 *             [bumpRevision]                  state format 4 and later
 *             [quotaBytes, quotaFlags:u8]     5 and later
 *             [commandFormat]                 6 and later
 *             [unixMs, lastRevisionWithoutTime]   7 and later (0: no times)
 *             [count, (clusterTimeMs, unixMs)*]   8, with times: the logged clocks
 *             [foundingId:sized, clusterId:sized]   if bytes remain
 * 2 key       key:sized, version, createRevision, modRevision, lease (0: none), value
 * 3 change    op:u8, [skipped], key:sized,
 *             and for a put: [version, createRevision], [lease], value
 * 4 lease     id, ttlMs, deadline, isKeyTtl:u8
 * 5 response  label:sized, fingerprint:u32, time, result:sized
 * 8 auth      kind:u8, then by kind:
 *               0 isEnabled:u8, authRevision
 *               1 user:sized, passwordHash:maybe, count, role:sized*, authRevision
 *               2 role:sized, count, permission*, isOperator:u8
 *               3 tokenHash:sized, user:sized, purpose:maybe, ttlMs, deadline
 * 9 alarm     kind:u8 (0 NOSPACE, 1 CORRUPT, 2 automatic NOSPACE, 3 import lock),
 *             member:sized, neededBytes, raisedAt
 * 10 time     state format 7: unixSecond, its first revision
 *             8: milliseconds of cluster time before the last command, its first revision
 * 11 quota    prefix:sized, isPerChild:u8, then for bytes and keys: 0:u8, or 1:u8 and a limit
 * 12 ttl      lease, deadline, the revision of the delete or put that ended it early
 * 6 end       the record counts of types 2, 3, 4, 5 and, from state format 6, 8
 *
 * op    = 1 delete, 2 next revision, 4 has a lease (put) or expired (delete),
 *         8 has skipped, 16 has version and createRevision
 * value = length, [bytes]
 * quotaFlags = 1 no majority has disk space, 2 history is kept, 4 inherited, 8 counted as in etcd
 * maybe = 0:u8, or 1:u8 and sized
 * permission = right:u8 (0 read, 1 write, 2 both), key:sized,
 *         range:u8 (0 one key, 1 all from it, 2 up to an end), [end:sized]
 * ```
 *
 * The keys are the state at revision `max(compactRevision - 1, 1)`, or at `bumpRevision` if that is
 * nonzero and equals `compactRevision`. Replay the changes on top: "next revision" advances the
 * revision by `1 + skipped`. The bytes of a value above 32 KiB are not inline, but in chunks of
 * type 7 directly before its chunk. Responses are those cached for idempotency keys.
 *
 * Keys, leases and times are in ascending order, responses begin with the oldest, and TTLs are
 * ordered by revision and id. A large value ends its chunk. The label of a response is its key, or
 * its key and user. Alarms, and the flags 8 and 16 of an op, need command format 3.
 *
 * The state format is the oldest that fits:
 * - 3 by default.
 * - 4 after a bump, if nothing was changed at the revision that it led to.
 * - 5 if there is a quota.
 * - 6 from command format 2 on, 7 from command format 4 on, and 8 from command format 5 on.
 * Times and prefix quotas need state format 7, and TTLs need 8.
 */
import { ByteWriter } from "../../../lib/bytes.ts";
import { type RaisedAlarm, raisedAlarmCodec } from "../alarms.ts";
import { recordCodec, type UsersRecord } from "../auth/codec.ts";
import type { HashState } from "../state-hash.ts";
import { encodeQuota, type Quota } from "../commands/command.ts";
import { encodeDigest } from "../digest.ts";
import { type EndedTtl, encodeEndedTtl } from "../ended-ttls.ts";
import { type ClusterIds, CommandWriter, encodeClusterIds, FORMAT_4, FORMAT_5 } from "../format.ts";
import { encodeClocks, encodeMark, type FrozenTimes, storedMarks } from "../mvcc/revision-times.ts";
import type { ViewStep, KeyspaceView } from "../mvcc/keyspace.ts";
import type { LeaseTree } from "../leases.ts";
import { type PrefixQuota, prefixQuotaCodec } from "../prefix-quotas.ts";
import { NO_QUOTA } from "../state.ts";
import type { CachedResponse, ResponseTree } from "../idempotency.ts";
import { leaseCodec } from "../commands/result.ts";
import {
  storedValueBytes,
  hasImportedMetadata,
  isLive,
  type LiveVersion,
  type StoredValue,
  type Version,
} from "../mvcc/version.ts";

/** The global fields in a snapshot's header. */
export interface StateFields extends HashState {
  /** Cluster time of the last command. */
  readonly time: number;
  readonly nextLease: number;
}

/** The frozen state other than keys and history. */
export interface FrozenFields extends StateFields {
  readonly leases: LeaseTree;
  readonly responses: ResponseTree;
  readonly users: readonly UsersRecord[];
  readonly quota: Quota;
  /** The command format: see format.ts. */
  readonly format: number;
  readonly clusterIds: ClusterIds | null;
  readonly alarms: readonly RaisedAlarm[];
  /**
   * The revision times, or null if none are recorded. They are written from command format 4 on.
   */
  readonly times: FrozenTimes | null;
  readonly prefixQuotas: readonly PrefixQuota[];
  /** Written from command format 5 on. Without them, only an undo of keys with a TTL is lost. */
  readonly endedTtls?: Iterable<EndedTtl>;
}

/** The keys and history of a snapshot: a `KeyspaceView`, or an equivalent from another source. */
export interface KeysView
  extends Pick<KeyspaceView, "revision" | "compactRevision" | "bumpRevision"> {
  baseVersions(): Iterable<ViewStep<LiveVersion>>;
  changes(): Iterable<Version>;
}

/** An immutable view of the whole state, until it is released. */
export interface FrozenStore {
  readonly view: KeysView;
  readonly fields: FrozenFields;
  chunks(): Iterator<Uint8Array>;
  release(): void;
}

export const FORMAT = 3;
export const FORMAT_BUMPED = 4;
export const FORMAT_QUOTA = 5;
export const FORMAT_RAISED = 6;
export const FORMAT_7 = 7;
export const FORMAT_8 = 8;
export const HEADER = 1;
export const BASES = 2;
export const CHANGES = 3;
export const LEASES = 4;
export const RESPONSES = 5;
export const END = 6;
export const PART = 7;
export const USERS = 8;
export const ALARMS = 9;
export const TIMES = 10;
export const PREFIX_QUOTAS = 11;
export const ENDED_TTLS = 12;

export const DELETE = 1;
export const NEXT_REVISION = 2;
export const LEASED_OR_EXPIRED = 4;
export const AFTER_GAP = 8;
export const OWN_ORIGIN = 16;

/** A chunk ends with the record that reaches this size: about a millisecond of work. */
const CHUNK_BYTES = 32 * 1024;
/**
 * The initial buffer size: a chunk plus one typical record. Growing the buffer would copy it and
 * create garbage, which makes full collections much more frequent.
 */
const CHUNK_CAPACITY = CHUNK_BYTES + 8 * 1024;
/** A chunk ends after this many steps, even if few of them produced a record. */
const STEPS_MAX = 1024;
/** Larger values are split into PART chunks, which keeps the size of chunks bounded. */
export const INLINE_BYTES_MAX = 32 * 1024;
export const PART_BYTES_MAX = 128 * 1024;
/** An empty chunk, which lets the caller yield during work that produces no output. */
const PAUSE = new Uint8Array();

/**
 * Lazily encodes a view as chunks. The view must stay open until the end. Empty chunks only mark
 * pauses, and are not part of the snapshot.
 */
export function* encodeSnapshot(view: KeysView, fields: FrozenFields): Generator<Uint8Array> {
  const { time, commands, hash, nextLease, quota, format } = fields;
  const header = new ByteWriter();
  header.u8(HEADER);
  const isBumped = view.bumpRevision > 0;
  const isRaised = format > 1;
  const hasQuota = isRaised || quota !== NO_QUOTA;
  const known = hasQuota ? FORMAT_QUOTA : isBumped ? FORMAT_BUMPED : FORMAT;
  const isFormat7 = format >= FORMAT_4;
  const isFormat8 = format >= FORMAT_5;
  header.u8(isFormat8 ? FORMAT_8 : isFormat7 ? FORMAT_7 : isRaised ? FORMAT_RAISED : known);
  header.varint(view.revision);
  header.varint(view.compactRevision);
  header.varint(time);
  header.varint(nextLease);
  header.varint(commands);
  encodeDigest(header, hash);
  if (isBumped || hasQuota) header.varint(view.bumpRevision);
  if (hasQuota) encodeQuota(header, quota);
  if (isRaised) header.varint(format);
  if (isFormat7) encodeClocks(header, fields.times, isFormat8);
  encodeClusterIds(header, fields.clusterIds);
  yield header.finish();

  const bases = yield* encodeAll(BASES, view.baseVersions(), encodeBase);
  let last = revisionBefore(view);
  const changes = yield* encodeAll(CHANGES, view.changes(), (out, change) => {
    encodeChange(out, change, change.modRevision - last);
    last = change.modRevision;
  });

  const leases = yield* encodeRecords(LEASES, fields.leases.values(), leaseCodec.encode);
  const responses = yield* encodeRecords(RESPONSES, fields.responses.values(), encodeResponse);

  const counts = [bases, changes, leases, responses];
  if (isRaised) counts.push(yield* encodeRecords(USERS, fields.users, recordCodec.encode));
  yield* encodeRecords(ALARMS, fields.alarms, raisedAlarmCodec.encode);
  if (isFormat7) yield* encodeRecords(TIMES, storedMarks(fields.times, isFormat8), encodeMark);
  yield* encodeRecords(PREFIX_QUOTAS, fields.prefixQuotas, prefixQuotaCodec.encode);
  if (isFormat8) yield* encodeRecords(ENDED_TTLS, fields.endedTtls ?? [], encodeEndedTtl);

  const end = new ByteWriter();
  end.u8(END);
  for (const count of counts) end.varint(count);
  yield end.finish();
}

/** Encodes small records as chunks of one kind, and returns the number of records. */
function* encodeRecords<Item>(
  kind: number,
  records: Iterable<Item>,
  encode: (out: CommandWriter, record: Item) => void,
): Generator<Uint8Array, number> {
  let count = 0;
  let out: CommandWriter | null = null;
  for (const record of records) {
    out ??= chunkOf(kind);
    encode(out, record);
    count++;
    if (out.length < CHUNK_BYTES) continue;
    yield out.finish();
    out = null;
  }
  if (out !== null) yield out.finish();
  return count;
}

function encodeResponse(
  out: ByteWriter,
  { label, fingerprint, time, result }: CachedResponse,
): void {
  out.sizedString(label);
  out.u32(fingerprint);
  out.varint(time);
  out.sizedString(result);
}

/** The revision that precedes the first change in the history. */
export function revisionBefore(
  view: Pick<KeyspaceView, "compactRevision" | "bumpRevision">,
): number {
  const { compactRevision, bumpRevision } = view;
  const isAtBump = bumpRevision > 0 && bumpRevision === compactRevision;
  return isAtBump ? bumpRevision : Math.max(compactRevision - 1, 1);
}

/** Encodes versions as chunks of one kind, and returns the number of records. */
function* encodeAll<V extends Version>(
  kind: number,
  steps: Iterable<ViewStep<V>>,
  encode: (out: ByteWriter, version: V) => void,
): Generator<Uint8Array, number> {
  let records = 0;
  let count = 0;
  let out = chunkOf(kind);
  for (const step of steps) {
    if (step === "pause") {
      yield PAUSE;
      continue;
    }
    let isFull = ++count === STEPS_MAX;
    if (step !== "passed") {
      const large = largeValue(step);
      if (large !== null) yield* encodeParts(large);
      encode(out, step);
      records++;
      isFull ||= large !== null || out.length >= CHUNK_BYTES;
    }
    if (!isFull) continue;
    yield out.finish();
    out = chunkOf(kind);
    count = 0;
  }
  yield out.finish();
  return records;
}

function chunkOf(kind: number): CommandWriter {
  const out = new CommandWriter(CHUNK_CAPACITY);
  out.u8(kind);
  return out;
}

/** Returns the value if it must be split into parts, otherwise null. */
function largeValue({ stored }: Version): Uint8Array | null {
  return stored !== null && stored.length > INLINE_BYTES_MAX ? storedValueBytes(stored) : null;
}

function* encodeParts(value: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < value.length; at += PART_BYTES_MAX) {
    const out = new ByteWriter(1 + PART_BYTES_MAX);
    out.u8(PART);
    out.bytes(value.subarray(at, at + PART_BYTES_MAX));
    yield out.finish();
  }
}

function encodeBase(out: ByteWriter, base: LiveVersion): void {
  out.sizedString(base.key);
  out.varint(base.version);
  out.varint(base.createRevision);
  out.varint(base.modRevision);
  out.varint64(base.lease ?? 0);
  encodeValue(out, base.stored);
}

/** `step` is the difference between this change's revision and the previous one's. */
function encodeChange(out: ByteWriter, change: Version, step: number): void {
  const marked = isLive(change) ? change.lease !== undefined : change.expired === true;
  const isOwn = isLive(change) && hasImportedMetadata(change);
  const op = (step > 0 ? NEXT_REVISION : 0) + (marked ? LEASED_OR_EXPIRED : 0);
  out.u8(
    op + (isLive(change) ? 0 : DELETE) + (step > 1 ? AFTER_GAP : 0) + (isOwn ? OWN_ORIGIN : 0),
  );
  if (step > 1) out.varint(step - 1);
  out.sizedString(change.key);
  if (!isLive(change)) return;
  if (isOwn) for (const number of [change.version, change.createRevision]) out.varint(number);
  if (change.lease !== undefined) out.varint64(change.lease);
  encodeValue(out, change.stored);
}

function encodeValue(out: ByteWriter, stored: StoredValue): void {
  if (stored.length > INLINE_BYTES_MAX) out.varint(stored.length);
  else out.sized(storedValueBytes(stored));
}
