/** One state of one key, and what callers see of it. */
import { bytesOf, copyOfString, type Uint64 } from "../../lib/bytes.ts";
import type { Key } from "./key.ts";
import { FIXED } from "../rules.ts";
import type { SlabValue } from "./slab.ts";

/** Names a lease, from 1 on. Clients may choose any. */
export type LeaseId = Uint64;

/** What is known of a key besides its value. */
export interface Metadata {
  /** Counts the puts since the key was created: 1, 2, 3…, and 1 again after a delete. */
  readonly version: number;
  /** Revision of the put that created the key. */
  readonly createRevision: number;
  /** Revision of the last put. */
  readonly modRevision: number;
  /** The lease that it lives as long as; left out: none. */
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

/**
 * A value in memory. A keyspace has short ones as byte strings, and the others in slabs: see
 * value-store.ts. Plain bytes are for versions that no keyspace keeps.
 */
export type Stored = string | SlabValue | Uint8Array;

/**
 * What a key became at `modRevision`. Nothing but `prev` ever changes, and that only from the
 * older version to null, by a purge. Whether `prev` still reaches below the compaction revision
 * is chance: never look there.
 */
export interface Version extends Metadata {
  readonly key: Key;
  /** Null: deleted (a tombstone, whose version and createRevision are 0). */
  readonly stored: Stored | null;
  /** Of a tombstone: the key's lease has expired. Left out: it was deleted. */
  readonly expired?: true;
  /** The version before this one. */
  prev: Version | null;
}

/** A version that holds a value. */
export type LiveVersion = Version & { readonly stored: Stored };

/**
 * What a version costs beside key and value, roughly: objects, tree and history. Measured with a
 * million keys of 23 bytes and values of 32, which account for 183 bytes each: 207 to 215 bytes of
 * heap while in the history, 186 to 194 when that was purged.
 */
export const VERSION_BYTES = FIXED.versionBytes;

/**
 * The string to keep for a new key: another one than `key`. Strings that were put into a Set or a
 * Map, as transactions do with their keys, are in a table of V8 for as long as they live, and its
 * collector walks over all of that while everything waits: 45 ms with a million keys.
 */
export function storedKey(key: Key): Key {
  return copyOfString(key) as Key;
}

export function isLive(version: Version): version is LiveVersion {
  return version.stored !== null;
}

/** The part of the metadata that follows from the version before, unless an import sets it. */
export type Origin = Pick<Metadata, "version" | "createRevision">;

/** Whether the origin of a put does not follow from `prev`, which must not be purged. */
export function hasOwnOrigin({ version, createRevision, modRevision, prev }: LiveVersion): boolean {
  if (prev === null || !isLive(prev)) return version !== 1 || createRevision !== modRevision;
  return version !== prev.version + 1 || createRevision !== prev.createRevision;
}

/** What a key becomes when it is deleted. */
export function tombstoneOf(
  prev: LiveVersion,
  { revision, expired }: { readonly revision: number; readonly expired: boolean },
): Version {
  const { key } = prev;
  const plain = { key, stored: null, version: 0, createRevision: 0, modRevision: revision, prev };
  return expired ? { ...plain, expired: true } : plain;
}

/**
 * The memory that a version accounts for: the same number on every node. A tombstone shares its key
 * with what was deleted.
 */
export function sizeOf({ key, stored }: Version): number {
  return VERSION_BYTES + (stored === null ? 0 : key.length + stored.length);
}

export function metadataOf(version: Version): Metadata {
  const { createRevision, modRevision, lease } = version;
  const known = { version: version.version, createRevision, modRevision };
  return lease === undefined ? known : { ...known, lease };
}

export function valueOf({ stored }: LiveVersion): Uint8Array {
  return bytesOfStored(stored);
}

/** May be a view of a slab, which must not be changed. */
export function bytesOfStored(stored: Stored): Uint8Array {
  if (typeof stored === "string") return bytesOf(stored);
  return stored instanceof Uint8Array ? stored : stored.bytes;
}

export function keyValueOf(version: LiveVersion): KeyValue {
  return { key: version.key, value: valueOf(version), ...metadataOf(version) };
}
