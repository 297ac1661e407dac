/**
 * What only Quorate has, in a bucket of its own. etcd keeps the bucket and never reads it, so it is
 * out of date if etcd has run on the file: see database.ts for what is used then.
 *
 * ```
 * "about"                 version of this bucket (1), revision, bumpRevision (varints)
 * "expiry/" revision (8)  nothing: the keys of this revision were deleted as their lease expired
 * "lease/" id (8)         the lease, as in src/core/kv/commands/result.ts
 * "state/" number (8)     a chunk of a snapshot without keys and leases, as in
 *                         src/core/kv/snapshot/writer.ts
 * ```
 */
import { type Lease, Leases } from "../../core/kv/leases.ts";
import { leaseCodec } from "../../core/kv/commands/result.ts";
import { encodeSnapshot, type FrozenFields, type KeysView } from "../../core/kv/snapshot/writer.ts";
import { KvStore } from "../../core/kv/store.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { ByteReader, ByteWriter, NewerFormatError } from "../../lib/bytes.ts";
import type { BoltReader } from "./bolt-reader.ts";
import { type NewRecords, boltRecord } from "./bolt-writer.ts";
import { uint64String } from "./records.ts";

export const QUORATE_BUCKET = "quorate";
const VERSION = 1;
const EXPIRY = "expiry/";
const LEASE = "lease/";
const STATE = "state/";
/** The number of changes to scan before yielding to the event loop. */
const PAUSE_CHANGES = 2048;

const NO_KEYS: KeysView = {
  revision: 1,
  compactRevision: 0,
  bumpRevision: 0,
  baseVersions: () => [],
  changes: () => [],
};

/** The contents of the bucket, or the values of an empty state if the file has no such bucket. */
export interface QuorateBucket {
  /** The revision at which Quorate wrote the file, or 0 if Quorate did not write it. */
  readonly revision: number;
  readonly bumpRevision: number;
  readonly expiries: ReadonlySet<number>;
  readonly leases: ReadonlyMap<LeaseId, Lease>;
  /** The snapshot's fields, without the leases. */
  readonly fields: FrozenFields;
}

export function* quorateBucketRecords(view: KeysView, fields: FrozenFields): NewRecords {
  const about = new ByteWriter();
  about.u8(VERSION);
  about.varint(view.revision);
  about.varint(view.bumpRevision);
  yield boltRecord("about", about.finish());
  let last = 0;
  let count = 0;
  for (const { expired, modRevision } of view.changes()) {
    if (++count % PAUSE_CHANGES === 0) yield null;
    if (expired !== true || modRevision === last) continue;
    last = modRevision;
    yield boltRecord(EXPIRY + uint64String(modRevision), new Uint8Array());
  }
  for (const lease of fields.leases.values()) {
    const out = new ByteWriter();
    leaseCodec.encode(out, lease);
    yield boltRecord(LEASE + uint64String(lease.id), out.finish());
  }
  let number = 0;
  const others = { ...fields, leases: new Leases().freeze(), times: null };
  for (const chunk of encodeSnapshot(NO_KEYS, others)) {
    yield chunk.length === 0 ? null : boltRecord(STATE + uint64String(number++), chunk);
  }
}

/** Throws MalformedError. */
export function readQuorateBucket(bolt: BoltReader): QuorateBucket {
  const store = new KvStore();
  const restorer = store.restorer();
  const expiries = new Set<number>();
  const leases = new Map<LeaseId, Lease>();
  let about = { revision: 0, bumpRevision: 0 };
  for (const { key, value } of bolt.records(QUORATE_BUCKET)) {
    const name = key.toString("latin1");
    const source = new ByteReader(value);
    if (name === "about") {
      if (source.u8() > VERSION) throw new NewerFormatError("this snapshot");
      about = { revision: source.varint(), bumpRevision: source.varint() };
    } else if (name.startsWith(EXPIRY)) {
      expiries.add(new ByteReader(key.subarray(EXPIRY.length)).u64());
    } else if (name.startsWith(LEASE)) {
      const lease = leaseCodec.decode(source);
      leases.set(lease.id, lease);
    } else if (name.startsWith(STATE)) restorer.feed(value);
  }
  if (about.revision > 0) restorer.commit();
  const frozen = store.freeze();
  frozen.release();
  return { ...about, expiries, leases, fields: frozen.fields };
}
