/**
 * The `import` command replays changes from another cluster, with their revisions and versions.
 *
 * A source revision keeps its number if this store has not reached it yet. Otherwise it gets the
 * next number, so that the revision never decreases and history never changes.
 */
import type { ByteReader } from "../../../lib/bytes.ts";
import { byteCodecs, type Codec } from "../../../lib/codec.ts";
import { type KeysAndLeases, putKey, removeRange } from "./changes.ts";
import type { CommandWriter } from "../format.ts";
import { isKeySize, type Key, VALUE_BYTES_MAX } from "../mvcc/key.ts";
import { decodeKey, decodeRange, encodeRange, type KeyRange } from "../mvcc/query.ts";
import type { NetWrites } from "../prefix-growth.ts";
import { FIXED_RULES } from "../rules.ts";
import type { LeaseId, CreationMetadata } from "../mvcc/version.ts";

export const IMPORTED_NUMBER_MAX = FIXED_RULES.importedNumberMax;
export const IMPORT_PARTS_MAX = FIXED_RULES.importPartsMax;

export type ImportedChange =
  /** A `lease` of 0 means no lease. */
  | (CreationMetadata & {
      readonly type: "put";
      readonly key: Key;
      readonly value: Uint8Array;
      readonly lease: LeaseId;
    })
  /** A range delete must be the only change in its command. */
  | { readonly type: "delete"; readonly range: KeyRange };

export interface ImportedRevision {
  readonly revision: number;
  /** The changes at this revision. If there are none, the store's revision is only raised. */
  readonly changes: readonly ImportedChange[];
}

/** A lease to grant, unless it exists. It expires after `leftMs`, which may exceed its TTL. */
export interface ImportedLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  readonly leftMs: number;
}

export interface Import {
  readonly leases: readonly ImportedLease[];
  readonly revisions: readonly ImportedRevision[];
}

type Bytes<Value> = Codec<Value, CommandWriter, ByteReader>;

const { bytes, fields, list, number, variants } = byteCodecs<CommandWriter>();
const key: Bytes<Key> = { encode: (out, name) => out.sizedString(name), decode: decodeKey };
const range: Bytes<KeyRange> = { encode: encodeRange, decode: decodeRange };
const lease: Bytes<LeaseId> = {
  encode: (out, id) => out.lease(id),
  decode: (source) => source.varint64(),
};
const change: Bytes<ImportedChange> = variants({
  put: fields({ key, value: bytes, version: number, createRevision: number, lease }),
  delete: fields({ range }),
});

export const importCodec: Bytes<Import> = fields({
  leases: list(fields({ id: lease, ttlMs: number, leftMs: number })),
  revisions: list(fields({ revision: number, changes: list(change) })),
});

/** Returns an error message if a part of the import is out of range, otherwise null. */
export function validateImport({ leases, revisions }: Import): string | null {
  const changeCount = revisions.reduce((sum, { changes }) => sum + changes.length, 0);
  if (Math.max(leases.length, revisions.length, changeCount) > IMPORT_PARTS_MAX) {
    return `an import has at most ${IMPORT_PARTS_MAX} each of leases, revisions and changes`;
  }
  for (const { id, ttlMs, leftMs } of leases) {
    if (!isId(id) || id === 0 || !isWithin(ttlMs, 1) || !isWithin(leftMs, 0)) {
      return "an imported lease needs an id and a time to live";
    }
  }
  for (const { revision, changes } of revisions) {
    if (!isWithin(revision, 1)) return `a revision is from 1 to ${IMPORTED_NUMBER_MAX}`;
    for (const each of changes) {
      const problem = problemOfChange(each, revision, changeCount);
      if (problem !== null) return problem;
    }
  }
  return null;
}

function problemOfChange(each: ImportedChange, revision: number, count: number): string | null {
  if (each.type === "delete" && each.range.end !== undefined) {
    return count === 1 ? null : "the deletion of a range must be the only change of an import";
  }
  const { length } = each.type === "put" ? each.key : each.range.key;
  if (!isKeySize(length)) return `an imported key has ${length} bytes`;
  if (each.type === "delete") return null;
  if (each.value.length > VALUE_BYTES_MAX) return "an imported value is too large";
  if (!isId(each.lease)) return "an imported key has an invalid lease";
  const { version, createRevision } = each;
  if (isWithin(version, 1) && isWithin(createRevision, 2) && createRevision <= revision)
    return null;
  return "an imported key has a version from 1 on, and was created from revision 2 to its own";
}

function isWithin(number: number, least: number): boolean {
  return Number.isInteger(number) && number >= least && number <= IMPORTED_NUMBER_MAX;
}

function isId(id: LeaseId): boolean {
  return typeof id === "number"
    ? Number.isSafeInteger(id) && id >= 0
    : BigInt.asUintN(64, id) === id;
}

/** An upper bound on the bytes that the import adds, for the quota. */
export function bytesAddedByImport(keys: KeysAndLeases, { leases, revisions }: Import): number {
  let bytes = leases.filter(({ id }) => !keys.leases.has(id)).length * FIXED_RULES.leaseBytes;
  for (const each of revisions.flatMap(({ changes }) => changes)) {
    if (each.type === "put")
      bytes += FIXED_RULES.versionBytes + each.key.length + each.value.length;
  }
  return bytes;
}

/** The last change of each key. */
export function netWritesOfImport({ revisions }: Import): NetWrites {
  const all = revisions.flatMap(({ changes }) => changes);
  const byKey = new Map(all.map((each) => [(each.type === "put" ? each : each.range).key, each]));
  const last = [...byKey.values()];
  return {
    puts: last.flatMap((each) =>
      each.type === "put" ? { key: each.key, valueBytes: each.value.length } : [],
    ),
    deletes: last.flatMap((each) => (each.type === "delete" ? each.range : [])),
  };
}

/** Applies a valid import atomically. Returns an error code, or null on success. */
export function applyImport(
  keys: KeysAndLeases,
  command: Import,
  time: number,
): "LEASE_EXISTS" | "LEASE_NOT_FOUND" | null {
  const { keyspace, leases } = keys;
  if (command.leases.some(({ id }) => leases.findIncludingHidden(id)?.isTtlLease))
    return "LEASE_EXISTS";
  const granted = new Set<LeaseId>([0, ...command.leases.map(({ id }) => id)]);
  const lacksLease = (each: ImportedChange) =>
    each.type === "put" &&
    !granted.has(each.lease) &&
    leases.findIncludingHidden(each.lease)?.isTtlLease !== false;
  if (command.revisions.some(({ changes }) => changes.some(lacksLease))) return "LEASE_NOT_FOUND";

  for (const { id, ttlMs, leftMs } of command.leases) {
    const known =
      leases.findIncludingHidden(id) ?? leases.grant({ id, ttlMs, isTtlLease: false }, time);
    leases.setDeadline(known, Math.min(time + leftMs, Number.MAX_SAFE_INTEGER));
  }
  for (const { revision: wanted, changes } of command.revisions) {
    keyspace.skipTo(wanted - 1);
    const revision = keyspace.revision + 1;
    for (const each of changes) applyChange(keys, each, { revision, time });
    keyspace.skipTo(wanted);
  }
  return null;
}

function applyChange(
  keys: KeysAndLeases,
  each: ImportedChange,
  { revision, time }: { readonly revision: number; readonly time: number },
): void {
  const { keyspace } = keys;
  if (each.type === "put") {
    const choice =
      each.lease === 0 ? ({ kind: "none" } as const) : ({ kind: "lease", id: each.lease } as const);
    putKey(
      keys,
      { key: each.key, value: each.value, lease: choice },
      { revision, time, origin: each },
    );
    return;
  }
  const isBulk = keyspace.sumsOf(each.range).count > keyspace.bulkDeleteThreshold;
  removeRange(keys, each.range, { revision, isBulk });
}
