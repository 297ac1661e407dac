/** Builds a new state from the chunks of a snapshot, without touching the current state. */
import { assert } from "../../../lib/assert.ts";
import {
  ByteReader,
  byteStringToBytes,
  MalformedError,
  NewerFormatError,
} from "../../../lib/bytes.ts";
import { type RaisedAlarm, raisedAlarmCodec } from "../alarms.ts";
import { loadRecord, recordCodec } from "../auth/codec.ts";
import { Users } from "../auth/users.ts";
import { decodeQuota, type Quota } from "../commands/command.ts";
import { decodeDigest } from "../digest.ts";
import { decodeEndedTtl } from "../ended-ttls.ts";
import {
  type ClusterIds,
  FORMAT as COMMAND_FORMAT,
  decodeClusterIds,
  FORMAT_3,
} from "../format.ts";
import { type Key, VALUE_BYTES_MAX } from "../mvcc/key.ts";
import { Keyspace } from "../mvcc/keyspace.ts";
import { type IncrementalRead, runToCompletion, SliceBudget } from "../mvcc/range.ts";
import { RevisionTimes, type StoredAs } from "../mvcc/revision-times.ts";
import { LeasedKeys, Leases } from "../leases.ts";
import { decodeKey as readKey } from "../mvcc/query.ts";
import { type PrefixQuota, prefixQuotaCodec, PrefixQuotas } from "../prefix-quotas.ts";
import { IdempotencyTable, unscopedIdempotencyKey, RESPONSE_BYTES_MAX } from "../idempotency.ts";
import { NO_QUOTA, type ReplicatedState } from "../state.ts";
import { decodeResult, leaseCodec } from "../commands/result.ts";
import {
  AFTER_GAP,
  ALARMS,
  BASES,
  CHANGES,
  DELETE,
  END,
  ENDED_TTLS,
  FORMAT,
  FORMAT_7,
  FORMAT_8,
  FORMAT_BUMPED,
  FORMAT_QUOTA,
  FORMAT_RAISED,
  HEADER,
  INLINE_BYTES_MAX,
  LEASED_OR_EXPIRED,
  LEASES,
  NEXT_REVISION,
  OWN_ORIGIN,
  PART,
  PART_BYTES_MAX,
  PREFIX_QUOTAS,
  RESPONSES,
  revisionBefore,
  type StateFields,
  TIMES,
  USERS,
} from "./writer.ts";
import { isIdempotencyKey } from "../commands/validate.ts";
import { type LeaseId, type CreationMetadata, DERIVED } from "../mvcc/version.ts";

/** A full chunk of small records is one slice of work. */
const STEP_BYTES = 8;

interface Header extends StateFields {
  readonly revision: number;
  readonly compactRevision: number;
}

/** Decodes a snapshot chunk by chunk. An invalid snapshot throws MalformedError. */
export class SnapshotReader {
  private readonly done: (state: ReplicatedState, fields: StateFields) => void;
  private readonly bulkDeleteThreshold: number | undefined;
  private keyspace = new Keyspace();
  private load = this.keyspace.startLoad();
  /** The chunks after the changes. They are checked against the index, so they wait for it. */
  private readonly later: Uint8Array[] = [];
  private readonly rest = this.readRest();
  /** The revision of the last change read. */
  private revision = 0;
  /** Null until the header has been read. */
  header: Header | null = null;
  /** The kind of the last chunk other than PART. `mayFollow` defines the order of kinds. */
  private stage = 0;
  private parts: Uint8Array[] = [];
  private bases = 0;
  private changes = 0;
  private leases = new Leases();
  private lastLease: LeaseId = 0;
  private quota: Quota = NO_QUOTA;
  private commandFormat = 1;
  private clusterIds: ClusterIds | null = null;
  private readonly responses = new IdempotencyTable();
  private readonly users = new Users();
  private readonly alarms: RaisedAlarm[] = [];
  private readonly times = new RevisionTimes();
  private timesAs: StoredAs = { now: 0, isExact: false };
  private readonly prefixQuotas: PrefixQuota[] = [];
  private userRecords = 0;
  private readonly leased = new LeasedKeys();
  /** How many keys have a lease that has not been read yet. */
  private waiting = 0;
  private lastKey = "" as Key;
  private isComplete = false;

  /** `commit` calls `done` with the complete state. See Keyspace for the threshold. */
  constructor(
    done: (state: ReplicatedState, fields: StateFields) => void,
    bulkDeleteThreshold?: number,
  ) {
    this.bulkDeleteThreshold = bulkDeleteThreshold;
    this.done = done;
  }

  /**
   * Takes the next chunk, which must have its original boundaries and must never be modified
   * afterwards. The reader is unusable after a MalformedError from this or another method.
   */
  feed(chunk: Uint8Array): void {
    const [kind = 0] = chunk;
    const isLater = this.later.length > 0 || (kind > CHANGES && kind !== PART);
    if (isLater && this.header !== null) this.later.push(chunk);
    else this.readChunk(chunk);
  }

  /** After the last chunk, does a slice of the remaining work. Returns true if all is done. */
  finishSlice(): boolean {
    return this.rest.next().done === true;
  }

  private *readRest(): IncrementalRead<void> {
    yield* this.load.finish((lease, key) => {
      this.leased.add(lease, key);
      this.waiting++;
    });
    this.keyspace.skipTo(this.revision);
    const budget = new SliceBudget();
    for (const chunk of this.later) {
      this.readChunk(chunk);
      if (budget.spend(chunk.length / STEP_BYTES)) yield;
    }
    if (this.stage !== END) throw new MalformedError("the snapshot is cut off");
    if (this.waiting > 0) throw new MalformedError("a key whose lease is not there");
    this.later.length = 0;
    this.isComplete = true;
  }

  private readChunk(chunk: Uint8Array): void {
    const source = new ByteReader(chunk);
    const kind = source.u8();
    if (!mayFollow(kind, this.stage)) {
      throw new MalformedError(`a chunk of kind ${kind} after one of kind ${this.stage}`);
    }
    if (kind === PART) return this.takePart(source.bytes(source.remaining));
    this.stage = kind;
    if (kind === HEADER) this.readHeader(source);
    else if (kind === END) this.readEnd(source);
    else readAll(source, () => this.readRecord(kind, source));
    source.end();
    if (this.parts.length > 0) throw new MalformedError("parts of no value");
  }

  /** Does any remaining work, and passes the restored state to `done`. */
  commit(): void {
    runToCompletion(this.rest);
    const { header, keyspace, leases, responses, users, quota, clusterIds, alarms } = this;
    assert(header !== null && this.isComplete, "the snapshot was refused");
    if (header.compactRevision > 0) keyspace.compact(header.compactRevision);
    keyspace.compactedBefore = header.compactRevision;
    const { commandFormat: format, times } = this;
    const limits = { quota, prefixQuotas: new PrefixQuotas(this.prefixQuotas), alarms };
    const state = { keyspace, leases, responses, users, format, clusterIds, times, ...limits };
    this.done(state, header);
  }

  private readRecord(kind: number, source: ByteReader): void {
    switch (kind) {
      case BASES:
        return this.readBase(source);
      case CHANGES:
        return this.readChange(source);
      case LEASES:
        return this.readLease(source);
      case RESPONSES:
        return this.readResponse(source);
      case ALARMS:
        return void this.alarms.push(raisedAlarmCodec.decode(source));
      case TIMES:
        return this.times.loadMark(source, this.timesAs, this.header?.revision ?? 0);
      case PREFIX_QUOTAS:
        return void this.prefixQuotas.push(prefixQuotaCodec.decode(source));
      case ENDED_TTLS:
        return this.leases.ended.load(decodeEndedTtl(source));
      default:
        loadRecord(this.users, recordCodec.decode(source));
        this.userRecords += 1;
    }
  }

  private readHeader(source: ByteReader): void {
    const format = source.u8();
    if (format > FORMAT_8) throw new NewerFormatError(`a state of format ${format}`);
    if (format < FORMAT) throw new MalformedError(`unknown snapshot format ${format}`);
    const revision = source.varint();
    const compactRevision = source.varint();
    const time = source.varint();
    const nextLease = source.varint();
    const commands = source.varint();
    const hash = decodeDigest(source);
    const bumpRevision = format >= FORMAT_BUMPED ? source.varint() : 0;
    if (format >= FORMAT_QUOTA) this.quota = decodeQuota(source);
    if (format >= FORMAT_RAISED) this.commandFormat = source.varint();
    if (this.commandFormat > COMMAND_FORMAT) {
      throw new NewerFormatError(`a state with commands of format ${this.commandFormat}`);
    }
    if (this.commandFormat < 1) throw new MalformedError("a state with commands of no format");
    this.timesAs = { now: time, isExact: format >= FORMAT_8 };
    if (format >= FORMAT_7) this.times.loadClocks(source, this.timesAs);
    this.clusterIds = decodeClusterIds(source, this.commandFormat);
    if (bumpRevision > compactRevision) throw new MalformedError("a bump that compacted nothing");
    if (revision < 1 || compactRevision > revision) {
      throw new MalformedError(`revision ${revision}, compacted at ${compactRevision}`);
    }
    if (nextLease < 1) throw new MalformedError("leases begin at 1");
    this.header = { revision, compactRevision, time, nextLease, commands, hash };
    const begin = revisionBefore({ compactRevision, bumpRevision });
    this.keyspace = new Keyspace(begin, this.bulkDeleteThreshold);
    this.load = this.keyspace.startLoad();
    this.revision = begin;
    this.keyspace.bumpRevision = bumpRevision;
    this.leases = new Leases(nextLease, this.leased);
  }

  private readBase(source: ByteReader): void {
    const key = readKey(source);
    if (key <= this.lastKey) throw new MalformedError("keys out of order");
    const version = source.varint();
    const createRevision = source.varint();
    const modRevision = source.varint();
    const lease = source.varint64();
    const isPast = modRevision <= this.keyspace.revision && createRevision <= modRevision;
    if (version < 1 || createRevision < 2 || !isPast) {
      throw new MalformedError("a key with impossible revisions");
    }
    const stored = this.readValue(source);
    this.load.addBase({ key, stored, version, createRevision, modRevision, lease });
    this.lastKey = key;
    this.bases++;
  }

  private readChange(source: ByteReader): void {
    const op = source.u8();
    const imported = this.mayHaveImports ? AFTER_GAP | OWN_ORIGIN : 0;
    if (op > (DELETE | NEXT_REVISION | LEASED_OR_EXPIRED | imported))
      throw new MalformedError(`unknown change ${op}`);
    const isNext = (op & NEXT_REVISION) !== 0;
    if (!isNext && this.changes === 0) throw new MalformedError("a change without a revision");
    if (isNext && (op & AFTER_GAP) !== 0) this.skip(source.varint());
    if (isNext) this.revision++;
    const { revision: modRevision } = this;
    const isMarked = (op & LEASED_OR_EXPIRED) !== 0;
    const key = readKey(source);
    if ((op & DELETE) === 0) {
      const isOwn = (op & OWN_ORIGIN) !== 0;
      const { version, createRevision } = isOwn ? readOrigin(source, modRevision) : DERIVED;
      const lease = isMarked ? source.varint64() : undefined;
      if (lease === 0) throw new MalformedError("a put has the lease flag, but no lease");
      const stored = this.readValue(source);
      this.load.addChange({ key, stored, version, createRevision, modRevision, lease });
    } else {
      const expired = isMarked ? true : undefined;
      this.load.addChange({ key, stored: null, ...DERIVED, modRevision, expired });
    }
    this.changes++;
  }

  private get mayHaveImports(): boolean {
    return this.commandFormat >= FORMAT_3;
  }

  private skip(revisions: number): void {
    this.revision += revisions;
    if (this.revision >= (this.header?.revision ?? 0))
      throw new MalformedError("a gap is too long");
  }

  private readLease(source: ByteReader): void {
    const lease = leaseCodec.decode(source);
    if (lease.id <= this.lastLease) throw new MalformedError("leases out of order");
    this.leases.load(lease);
    this.lastLease = lease.id;
    const keys = this.leased.count(lease.id);
    if (lease.isTtlLease && keys !== 1) throw new MalformedError(`an own lease of ${keys} keys`);
    this.waiting -= keys;
  }

  private readResponse(source: ByteReader): void {
    const label = source.sizedString();
    const key = unscopedIdempotencyKey(label);
    if (!isIdempotencyKey(key)) throw new MalformedError("an impossible idempotency key");
    const [fingerprint, time] = [source.u32(), source.varint()];
    const result = source.sizedString();
    if (result.length > RESPONSE_BYTES_MAX)
      throw new MalformedError("a response that is too large");
    const content = new ByteReader(byteStringToBytes(result));
    decodeResult(content);
    content.end();
    if (this.responses.has(key)) throw new MalformedError("two responses of one key");
    this.responses.load({ label, fingerprint, time, result });
  }

  private readEnd(source: ByteReader): void {
    if (this.mayHaveImports) this.keyspace.skipTo(this.header?.revision ?? 0);
    const { bases, changes, leases, responses, userRecords } = this;
    const counts = [bases, changes, leases.size, responses.size];
    if (this.commandFormat > 1) counts.push(userRecords);
    const complete = counts.every((count) => source.varint() === count);
    if (!complete || this.keyspace.revision !== this.header?.revision) {
      throw new MalformedError("the snapshot lacks a part");
    }
  }

  private takePart(part: Uint8Array): void {
    if (this.parts.length * PART_BYTES_MAX >= VALUE_BYTES_MAX) {
      throw new MalformedError("too many parts");
    }
    this.parts.push(part);
  }

  private readValue(source: ByteReader): Uint8Array {
    const length = source.varint();
    if (length > VALUE_BYTES_MAX) throw new MalformedError("the value is too large");
    if (length <= INLINE_BYTES_MAX) return source.bytes(length);
    const value = new Uint8Array(length);
    let at = 0;
    for (const part of this.parts) {
      if (at + part.length > length) throw new MalformedError("the parts exceed their value");
      value.set(part, at);
      at += part.length;
    }
    if (at < length) throw new MalformedError("the parts do not fill their value");
    this.parts = [];
    return value;
  }
}

/** Whether a chunk of `kind` may follow a chunk of kind `stage`, ignoring PART chunks. */
function mayFollow(kind: number, stage: number): boolean {
  switch (kind) {
    case HEADER:
      return stage === 0;
    case BASES:
      return stage === HEADER || stage === BASES;
    case CHANGES:
      return stage >= HEADER && stage <= CHANGES;
    case LEASES:
      return stage >= HEADER && stage <= LEASES;
    case RESPONSES:
      return stage >= HEADER && stage <= RESPONSES;
    case USERS:
      return (stage >= HEADER && stage <= RESPONSES) || stage === USERS;
    case ALARMS:
      return mayFollow(USERS, stage) || stage === ALARMS;
    case TIMES:
      return mayFollow(ALARMS, stage) || stage === TIMES;
    case PREFIX_QUOTAS:
      return mayFollow(TIMES, stage) || stage === PREFIX_QUOTAS;
    case ENDED_TTLS:
    case END:
      return mayFollow(PREFIX_QUOTAS, stage) || stage === ENDED_TTLS;
    case PART:
      return stage >= HEADER && stage !== END;
    default:
      return false; // A kind that this version does not know.
  }
}

function readOrigin(source: ByteReader, revision: number): CreationMetadata {
  const [version, createRevision] = [source.varint(), source.varint()];
  if (version >= 1 && createRevision >= 2 && createRevision <= revision) {
    return { version, createRevision };
  }
  throw new MalformedError("a change with impossible revisions");
}

function readAll(source: ByteReader, readOne: () => void): void {
  while (source.remaining > 0) readOne();
}
