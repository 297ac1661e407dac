/** Reads and validates the database of etcd 3.4 to 3.7, and converts it to a Quorate state. */
import { createHash } from "node:crypto";
import { Digest } from "../../core/kv/digest.ts";
import { FORMAT_3, FORMAT_4 } from "../../core/kv/format.ts";
import { IdempotencyTable } from "../../core/kv/idempotency.ts";
import { VALUE_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import { type Lease, Leases } from "../../core/kv/leases.ts";
import { NO_QUOTA } from "../../core/kv/state.ts";
import { encodeSnapshot, type FrozenFields, type KeysView } from "../../core/kv/snapshot/writer.ts";
import {
  isLive,
  type LeaseId,
  type LiveVersion,
  type Version,
} from "../../core/kv/mvcc/version.ts";
import { printable } from "../../lib/text.ts";
import { type AuthData, authDataOf, readAuth, usersRecordsOf } from "./auth-records.ts";
import { BoltReader, type ByteSource } from "./bolt-reader.ts";
import { QUORATE_BUCKET, type QuorateBucket, readQuorateBucket } from "./quorate-bucket.ts";
import { KeyScan, type ScanOptions, type Steps } from "./key-scan.ts";
import { LimitViolations, quoteName, UnsupportedError } from "./limit-violations.ts";
import { DecodedMessage } from "./protobuf.ts";
import { decodeLeaseRecord, type KeyRecord, type LeaseRecord, ttlSecondsOf } from "./records.ts";

const KNOWN_BUCKETS = new Set(
  "key meta lease alarm cluster members members_removed auth authUsers authRoles".split(" "),
).add(QUORATE_BUCKET);
const KNOWN_STORAGE_VERSIONS = /^(3\.[0-7]\.\d+)?$/;
const ALARM_CORRUPT = 2;
const EVERYTHING: ScanOptions = { isWanted: () => true, valueBytesMax: VALUE_BYTES_MAX };

/** A validated database. Its file must stay open, and must not change. */
export class EtcdDatabase {
  readonly bolt: BoltReader;
  readonly keys: KeyScan;
  /** A Map holds at most 16 million entries, which limits the leases of a database. */
  readonly leases = new Map<LeaseId, LeaseRecord>();
  readonly auth: AuthData;
  /** One line for the operator about each item that the conversion omits or changes. */
  readonly warnings: string[] = [];
  readonly #extras: QuorateBucket;
  readonly #violations = new LimitViolations();

  /** Throws MalformedError if the file is damaged, and UnsupportedError if it cannot be used. */
  static *read(source: ByteSource, options = EVERYTHING): Steps<EtcdDatabase> {
    const database = new EtcdDatabase(source, options);
    const { bolt, keys, leases, warnings } = database;
    for (const record of bolt.records("lease")) {
      const lease = decodeLeaseRecord(record);
      leases.set(lease.id, lease);
      yield record.value.length;
    }
    yield* keys.scan(database.#violations);
    database.#violations.check();
    const lost = [...keys.leased.keys()].filter((id) => !leases.has(id)).length;
    if (lost > 0) warnings.push(`${lost} leases do not exist: their keys are kept without a lease`);
    return database;
  }

  private constructor(source: ByteSource, options: ScanOptions) {
    const bolt = new BoltReader(source);
    checkKind(bolt);
    this.bolt = bolt;
    this.keys = new KeyScan(bolt, source, options);
    this.auth = readAuth(bolt, this.#violations);
    this.#extras = readQuorateBucket(bolt);
    for (const name of bolt.bucketNames.filter((each) => !KNOWN_BUCKETS.has(each))) {
      this.warnings.push(`bucket ${quoteName(name)} is not etcd's, and is left out`);
    }
    if (this.#extras.revision > 0 && !this.#hasSameUsers) {
      this.warnings.push(
        "users or roles were changed in etcd since Quorate wrote this data, so Quorate's API " +
          "tokens and operator rights are left out",
      );
    }
  }

  /** Cluster time of the state. */
  get time(): number {
    return this.#extras.fields.time;
  }

  /**
   * Returns a record's lease, or 0 if the key is currently attached to a lease that does not exist.
   */
  leaseOf({ key, lease }: KeyRecord): LeaseId {
    const isLost = lease !== 0 && !this.leases.has(lease) && this.keys.leaseOf(key) === lease;
    return isLost ? 0 : lease;
  }

  /**
   * A SHA-256 of everything that `chunks` depends on. It does not depend on the layout of the
   * file. Version 0.2.0 stored it with each conversion, so it must not change.
   */
  *digest(): Steps<Buffer> {
    const { keys, auth, bolt } = this;
    const hash = createHash("sha256");
    hash.update(JSON.stringify([keys.revision, keys.compactRevision, auth, this.#isFromQuorate]));
    for (const { id, ttlMs, leftMs } of this.leases.values()) {
      hash.update(`${id} ${ttlMs} ${leftMs},`);
    }
    for (const { stored } of keys.records()) {
      hash.update(stored.key).update(stored.value);
      yield stored.value.length;
    }
    for (const { key, value } of bolt.records(QUORATE_BUCKET)) {
      hash.update(key).update(value);
      yield value.length;
    }
    return hash.digest();
  }

  /** A hash of the keys at the last revision. Compaction and password salts do not affect it. */
  *keysHash(): Steps<string> {
    const hash = createHash("sha256");
    for (const { key, value, stored } of this.keys.records()) {
      const isCurrent = value !== null && this.keys.lastOf(key)?.offset === stored.offset;
      if (isCurrent) hash.update(stored.value);
      yield stored.value.length;
    }
    return hash.digest("hex");
  }

  /** The chunks of Quorate's snapshot of this data. `digest` becomes the hash of the state. */
  chunks(digest: Buffer): Generator<Uint8Array> {
    return encodeSnapshot(this.#view(), this.#fields(digest));
  }

  /** Whether Quorate wrote this file and etcd never restored it, which would have added members. */
  get #isFromQuorate(): boolean {
    const [member] = this.bolt.records("members");
    return this.#extras.revision > 0 && member === undefined;
  }

  get #hasSameUsers(): boolean {
    const { revision, fields } = this.#extras;
    const own = authDataOf(fields.users);
    return (
      revision > 0 && own.revision === this.auth.revision && own.isEnabled === this.auth.isEnabled
    );
  }

  #fields(digest: Buffer): FrozenFields {
    const { fields, revision } = this.#extras;
    const leases = new Leases();
    const isFromQuorate = this.#isFromQuorate;
    for (const record of this.leases.values()) leases.load(this.#leaseFor(record, isFromQuorate));
    const isCurrent = revision === this.keys.revision;
    return {
      ...fields,
      // A fixed format, so that every release builds the same state from this file. The leader
      // raises it later.
      format: fields.prefixQuotas.length === 0 ? FORMAT_3 : FORMAT_4,
      clusterIds: null,
      alarms: [],
      times: null,
      quota: NO_QUOTA,
      commands: 1,
      hash: new Digest(digest.readInt32BE(0), digest.readInt32BE(4)),
      leases: leases.freeze(),
      users: this.#hasSameUsers ? fields.users : usersRecordsOf(this.auth),
      responses: isCurrent ? fields.responses : new IdempotencyTable().freeze(),
    };
  }

  /**
   * Converts a lease. As after a restart of etcd, its TTL restarts unless its deadline is known.
   */
  #leaseFor({ id, ttlMs, leftMs }: LeaseRecord, hasDeadline: boolean): Lease {
    const own = this.#extras.leases.get(id);
    const deadline = Math.min(this.time + leftMs, Number.MAX_SAFE_INTEGER);
    if (own === undefined || ttlSecondsOf(own.ttlMs) * 1_000 !== ttlMs) {
      return { id, ttlMs, deadline, isTtlLease: false };
    }
    const isTtlLease = own.isTtlLease && this.keys.leased.get(id) === 1;
    return { ...own, isTtlLease, ...(!hasDeadline && { deadline }) };
  }

  #view(): KeysView {
    const { keys } = this;
    const { revision, compactRevision } = keys;
    const bump = this.#extras.bumpRevision;
    const isPossible =
      bump < compactRevision || (bump === compactRevision && !keys.hasChangeAtCompaction);
    return {
      revision,
      compactRevision,
      bumpRevision: isPossible ? bump : 0,
      baseVersions: () => this.#bases(),
      changes: () => this.#changes(),
    };
  }

  *#bases(): Generator<LiveVersion> {
    for (const record of this.keys.bases()) {
      const version = this.#versionOf(record);
      if (isLive(version)) yield version;
    }
  }

  *#changes(): Generator<Version> {
    for (const record of this.keys.records(this.keys.compactRevision)) {
      yield this.#versionOf(record);
    }
  }

  /** Omits `prev`, so that the snapshot stores each put's version and creation revision. */
  #versionOf(record: KeyRecord): Version {
    const { key, value: stored, version, createRevision, modRevision } = record;
    const plain = { key, stored, version, createRevision, modRevision, prev: null };
    if (stored === null) {
      return this.#extras.expiries.has(modRevision) ? { ...plain, expired: true } : plain;
    }
    const lease = this.leaseOf(record);
    return lease === 0 ? plain : { ...plain, lease };
  }
}

/** Throws UnsupportedError unless this is the database of a known and healthy etcd. */
function checkKind(bolt: BoltReader): void {
  if (!["key", "meta"].every((name) => bolt.bucketNames.includes(name))) {
    throw new UnsupportedError("it is a bbolt database, but not one of etcd");
  }
  const version = bolt.get("meta", "storageVersion")?.toString("latin1") ?? "";
  if (!KNOWN_STORAGE_VERSIONS.test(version)) {
    throw new UnsupportedError(
      `it has storage version ${printable(version, 20)} of etcd, and this version of Quorate ` +
        "reads 3.4 to 3.7: upgrade Quorate",
    );
  }
  for (const { key } of bolt.records("alarm")) {
    if (new DecodedMessage(key).number(2) !== ALARM_CORRUPT) continue;
    throw new UnsupportedError(
      "etcd has raised its CORRUPT alarm: repair the cluster, disarm the alarm, and try again",
    );
  }
}
