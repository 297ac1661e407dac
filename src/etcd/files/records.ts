/**
 * etcd's records of keys and leases.
 *
 * ```
 * bucket key    revision (8), "_", position in the revision (8), and "t" for a deletion
 *                 -> mvccpb.KeyValue; that of a deletion has only the key
 * bucket lease  id (8) -> leasepb.Lease
 * ```
 *
 * A record without a key marks a revision at which nothing was changed, as
 * `etcdutl snapshot restore --bump-revision` writes it.
 */
import { IMPORTED_NUMBER_MAX } from "../../core/kv/commands/import.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { Lease } from "../../core/kv/leases.ts";
import { isLive, type LeaseId, type Version } from "../../core/kv/mvcc/version.ts";
import { ByteReader, MalformedError, type Uint64 } from "../../lib/bytes.ts";
import type { BoltRecord } from "./bolt-reader.ts";
import { type NewRecord, boltRecord } from "./bolt-writer.ts";
import {
  DecodedMessage,
  entryFields,
  type FieldWriter,
  ProtobufWriter,
  Sizer,
} from "./protobuf.ts";

/** A put or a deletion. */
export interface KeyRecord {
  readonly key: Key;
  /** Null for a deletion, whose version and createRevision are 0. */
  readonly value: Uint8Array | null;
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
  /** 0 if the key has no lease. */
  readonly lease: LeaseId;
}

export interface LeaseRecord {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** The remaining time at etcd's last checkpoint, or else the whole TTL. */
  readonly leftMs: number;
}

const REVISION_BYTES = 17;
const SEPARATOR = "_";
const TOMBSTONE = "t";
/** etcd's maximum lease TTL. */
const TTL_SECONDS_MAX = 9_000_000_000;
const scratch = Buffer.alloc(8);

/** Eight bytes, big-endian, as a byte string. */
export function uint64String(value: Uint64): string {
  if (typeof value === "bigint") scratch.writeBigUInt64BE(value);
  else {
    scratch.writeUInt32BE(Math.floor(value / 2 ** 32), 0);
    scratch.writeUInt32BE(value >>> 0, 4);
  }
  return scratch.toString("latin1");
}

export function revisionString(revision: number, position = 0): string {
  return uint64String(revision) + SEPARATOR + uint64String(position);
}

/** Throws MalformedError. */
export function decodeRevision(bytes: Uint8Array): number {
  const isMarked = bytes[REVISION_BYTES] === TOMBSTONE.charCodeAt(0);
  const isWhole = bytes.length === REVISION_BYTES + (isMarked ? 1 : 0);
  const revision = isWhole && bytes[8] === SEPARATOR.charCodeAt(0) && new ByteReader(bytes).u64();
  if (revision === false || revision > IMPORTED_NUMBER_MAX) {
    throw new MalformedError("an invalid revision");
  }
  return revision;
}

/** Throws MalformedError. */
export function decodeKeyRecord({ key: name, value: bytes }: BoltRecord): KeyRecord {
  const modRevision = decodeRevision(name);
  const fields = new DecodedMessage(bytes);
  const key = fields.string(1) as Key;
  if (name.length > REVISION_BYTES || bytes.length === 0) {
    return { key, value: null, version: 0, createRevision: 0, modRevision, lease: 0 };
  }
  const put = putOf(fields, key);
  const { version, createRevision } = put;
  const isPossible = createRevision >= 2 && createRevision <= modRevision && version >= 1;
  if (key === "" || put.modRevision !== modRevision || !isPossible) {
    throw new MalformedError(`the record of revision ${modRevision} is inconsistent`);
  }
  if (version > IMPORTED_NUMBER_MAX) throw new MalformedError("an invalid version");
  return put;
}

/** Decodes a record's value that `decodeKeyRecord` has already validated as a put. */
export function decodePut(bytes: Uint8Array): KeyRecord {
  const fields = new DecodedMessage(bytes);
  return putOf(fields, fields.string(1) as Key);
}

function putOf(fields: DecodedMessage, key: Key): KeyRecord {
  return {
    key,
    value: fields.bytes(5),
    version: fields.number(4),
    createRevision: fields.number(2),
    modRevision: fields.number(3),
    lease: fields.uint64(6),
  };
}

/** A record whose value is a message. The message is encoded when the record is written. */
export function messageRecord(key: string, fields: (out: FieldWriter) => void): NewRecord {
  const sizer = new Sizer();
  fields(sizer);
  return { key, length: sizer.size, write: (out) => fields(new ProtobufWriter(out)) };
}

/** Encodes a change. Its value is read lazily, when the record is written. */
export function keyRecordOf(change: Version, position: number): NewRecord {
  const name = revisionString(change.modRevision, position);
  if (!isLive(change)) return messageRecord(name + TOMBSTONE, (out) => out.bytes(1, change.key));
  return messageRecord(name, (out) => entryFields(out, change));
}

/** A record that only advances the revision. It is a tombstone, so etcd does not count a key. */
export function revisionMarkerRecord(revision: number): NewRecord {
  return boltRecord(revisionString(revision) + TOMBSTONE, new Uint8Array());
}

/** Throws MalformedError. */
export function decodeLeaseRecord({ key, value }: BoltRecord): LeaseRecord {
  const fields = new DecodedMessage(value);
  const [id, ttl, left] = [fields.uint64(1), fields.number(2), fields.number(3)];
  if (id === 0 || key.toString("latin1") !== uint64String(id) || ttl > TTL_SECONDS_MAX) {
    throw new MalformedError("an invalid lease");
  }
  const ttlMs = Math.max(1, ttl) * 1_000;
  return { id, ttlMs, leftMs: left > 0 ? Math.min(ttlMs, left * 1_000) : ttlMs };
}

/** Omits the remaining time, which an etcd without checkpoints would use for every renewal. */
export function leaseRecordOf({ id, ttlMs }: Lease): NewRecord {
  return messageRecord(uint64String(id), (out) => {
    out.number(1, id);
    out.number(2, ttlSecondsOf(ttlMs));
  });
}

export function ttlSecondsOf(ttlMs: number): number {
  return Math.min(TTL_SECONDS_MAX, Math.max(1, Math.ceil(ttlMs / 1_000)));
}
