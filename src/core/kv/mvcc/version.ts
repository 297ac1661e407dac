/** The stored versions of keys, and the form in which reads return them. */
import type { Uint64 } from "../../../lib/bytes.ts";
import type { Key } from "./key.ts";
import { FIXED_RULES } from "../rules.ts";
import type { SlabValue } from "./slab.ts";

/** A lease id, from 1 up. Clients may choose their own. */
export type LeaseId = Uint64;

/** The metadata of a key. */
export interface Metadata {
  /** Counts the puts since the key was created: 1, 2, 3…, and 1 again after a delete. */
  readonly version: number;
  /** Revision of the put that created the key. */
  readonly createRevision: number;
  /** Revision of the last put. */
  readonly modRevision: number;
  /** The lease that the key is attached to, if any. */
  readonly lease?: LeaseId | undefined;
}

/**
 * A key as it is read. The value may be a view of a slab: it must not be changed, and should be
 * copied if it is kept for long.
 */
export interface KeyValue extends Metadata {
  readonly key: Key;
  readonly value: Uint8Array;
}

/** A value in memory. Plain arrays occur only in versions outside a keyspace. */
export type StoredValue = SlabValue | Uint8Array;

/**
 * The state of a key at `modRevision`. A keyspace returns a new copy for each read: see rows.ts.
 * The copy is immutable, except that a purge sets `prev` to null. Never follow `prev` below the
 * compaction revision, where the result depends on purge progress.
 */
export interface Version extends Metadata {
  readonly key: Key;
  /** Null for a tombstone, whose version and createRevision are 0. */
  readonly stored: StoredValue | null;
  /** Set on a tombstone if the key was deleted because its lease expired. */
  readonly expired?: true | undefined;
  /** The version before this one. */
  readonly prev: Version | null;
}

/** A version that holds a value. */
export type LiveVersion = Version & { readonly stored: StoredValue };

/**
 * What a version counts besides its key and value. Its row, its place in the index and its place in
 * the history take about 110 bytes.
 */
export const VERSION_BYTES = FIXED_RULES.versionBytes;

/** The approximate memory of a version that was read from a keyspace, without its value. */
export const VERSION_COPY_BYTES = 256;

export function isLive(version: Version): version is LiveVersion {
  return version.stored !== null;
}

/** Metadata that is normally derived from the previous version. An import can override it. */
export type CreationMetadata = Pick<Metadata, "version" | "createRevision">;

/** The metadata of a tombstone, and of a new put whose previous version is not known yet. */
export const DERIVED: CreationMetadata = { version: 0, createRevision: 0 };

/** Whether an import set the version or create revision. `prev` must not be purged yet. */
export function hasImportedMetadata({
  version,
  createRevision,
  modRevision,
  prev,
}: LiveVersion): boolean {
  if (prev === null || !isLive(prev)) return version !== 1 || createRevision !== modRevision;
  return version !== prev.version + 1 || createRevision !== prev.createRevision;
}

/** Creates the tombstone that deletes `prev`. */
export function tombstoneOf(
  prev: LiveVersion,
  { revision, expired }: { readonly revision: number; readonly expired: boolean },
): Version {
  const { key } = prev;
  const plain = { key, stored: null, version: 0, createRevision: 0, modRevision: revision, prev };
  return expired ? { ...plain, expired: true } : plain;
}

/** The estimated memory of a version, identical on every node. A tombstone's key is not counted. */
export function versionBytes({ key, stored }: Version): number {
  return VERSION_BYTES + (stored === null ? 0 : key.length + stored.length);
}

export function metadataOf(version: Version): Metadata {
  const { createRevision, modRevision, lease } = version;
  const known = { version: version.version, createRevision, modRevision };
  return lease === undefined ? known : { ...known, lease };
}

export function valueOf({ stored }: LiveVersion): Uint8Array {
  return storedValueBytes(stored);
}

/** Returns the bytes of a value. They may be a view of a slab, and must not be modified. */
export function storedValueBytes(stored: StoredValue): Uint8Array {
  return stored instanceof Uint8Array ? stored : stored.bytes;
}

export function keyValueOf(version: LiveVersion): KeyValue {
  return { key: version.key, value: valueOf(version), ...metadataOf(version) };
}
