/**
 * Indexes the keys of an etcd database and their history. Values stay in the file, so memory use
 * depends only on the number and length of the keys.
 */
import { KEY_BYTES_MAX, type Key } from "../../core/kv/mvcc/key.ts";
import { BTree, compareKeys } from "../../core/kv/mvcc/tree.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { MalformedError } from "../../lib/bytes.ts";
import type { BoltReader, BoltRecord, ByteSource } from "./bolt-reader.ts";
import { type LimitViolations, quoteName } from "./limit-violations.ts";
import { decodeKeyRecord, decodePut, decodeRevision, type KeyRecord } from "./records.ts";

export interface ScanOptions {
  /** Selects the keys to include. Other keys are not checked against limits. */
  readonly isWanted: (key: Key) => boolean;
  readonly valueBytesMax: number;
}

/** The index entry of one key. */
interface KeyEntry {
  /** The offset of the last put before the compaction revision, or NO_BASE or UNKNOWN_BASE. */
  baseOffset: number;
  baseLength: number;
  lastOffset: number;
  lastRevision: number;
  /** The key's lease as of its last record, or null if the key is deleted. */
  lease: LeaseId | null;
}

const NO_BASE = -1;
/** The key was deleted at the compaction revision, and etcd has dropped its previous version. */
const UNKNOWN_BASE = -2;

/** A long task as a generator. Each step yields the number of file bytes that it has read. */
export type Steps<Result> = Generator<number, Result, void>;

export class KeyScan {
  revision = 1;
  readonly compactRevision: number;
  liveKeys = 0;
  /** How many live keys each lease has. */
  readonly leased = new Map<LeaseId, number>();
  readonly #bolt: BoltReader;
  readonly #source: ByteSource;
  readonly #options: ScanOptions;
  readonly #slots = new BTree<Key, KeyEntry>(undefined, compareKeys);
  readonly #changedAtCompaction = new Set<Key>();
  /** The offsets of deletions of keys that did not exist. etcd ignores those too. */
  readonly #ignored = new Set<number>();

  /** Throws MalformedError. `scan` must finish before anything else is used. */
  constructor(bolt: BoltReader, source: ByteSource, options: ScanOptions) {
    this.#bolt = bolt;
    this.#source = source;
    this.#options = options;
    // etcd completes a scheduled compaction when it starts.
    const revisions = ["finishedCompactRev", "scheduledCompactRev"].map((name) => {
      const bytes = bolt.get("meta", name);
      return bytes === null ? 0 : decodeRevision(bytes);
    });
    this.compactRevision = Math.max(...revisions);
  }

  get hasChangeAtCompaction(): boolean {
    return this.#changedAtCompaction.size > 0;
  }

  /** Checks every record. Throws MalformedError. */
  *scan(violations: LimitViolations): Steps<void> {
    const { isWanted, valueBytesMax } = this.#options;
    for (const stored of this.#bolt.records("key")) {
      const record = decodeKeyRecord(stored);
      const { key, modRevision } = record;
      if (modRevision < 2) throw new MalformedError(`a change at revision ${modRevision}`);
      this.revision = modRevision;
      if (key !== "" && isWanted(key)) this.#indexRecord(record, stored);
      yield stored.value.length;
      if (modRevision < this.compactRevision || !isWanted(key)) continue;
      checkSize(record, valueBytesMax, violations);
    }
    this.revision = Math.max(this.revision, this.compactRevision);
    for (const [key, { baseOffset, baseLength, lease }] of this.#slots.entries()) {
      const mayBeLarge = key.length > KEY_BYTES_MAX || baseLength > valueBytesMax;
      if (baseOffset >= 0 && mayBeLarge) {
        checkSize(decodePut(this.#source.read(baseOffset, baseLength)), valueBytesMax, violations);
      }
      if (lease !== null) this.liveKeys++;
      if (lease !== null && lease !== 0) this.leased.set(lease, (this.leased.get(lease) ?? 0) + 1);
      yield 0;
    }
  }

  #indexRecord({ key, value, modRevision, lease }: KeyRecord, stored: BoltRecord): void {
    const { compactRevision } = this;
    let slot = this.#slots.get(key);
    if (slot === undefined) {
      slot = { baseOffset: NO_BASE, baseLength: 0, lastOffset: 0, lastRevision: 0, lease: null };
      this.#slots.set(key, slot);
    }
    const isPut = value !== null;
    if (modRevision < compactRevision) {
      slot.baseOffset = isPut ? stored.offset : NO_BASE;
      slot.baseLength = stored.value.length;
    } else if (modRevision === compactRevision && !this.#changedAtCompaction.has(key)) {
      // Drop older records, so that the result does not depend on the progress of etcd's
      // compaction.
      this.#changedAtCompaction.add(key);
      const needsBase = !isPut && compactRevision > 2;
      slot.baseOffset = needsBase ? UNKNOWN_BASE : NO_BASE;
      slot.lease = needsBase ? 0 : null;
    }
    if (!isPut && slot.lease === null && modRevision >= compactRevision) {
      this.#ignored.add(stored.offset);
    }
    slot.lastOffset = stored.offset;
    // A deletion before the compaction revision is omitted from `records`, even if it is still in
    // the file.
    slot.lastRevision = isPut || modRevision >= compactRevision ? modRevision : 0;
    slot.lease = isPut ? lease : null;
  }

  /** The last record of the key, or null if etcd has none, not even a tombstone. */
  lastOf(key: Key): { revision: number; offset: number; isLive: boolean } | null {
    const slot = this.#slots.get(key);
    if (slot === undefined) return null;
    return { revision: slot.lastRevision, offset: slot.lastOffset, isLive: slot.lease !== null };
  }

  /** The keys that exist at the last revision. */
  *live(): Generator<Key, void> {
    for (const [key, { lease }] of this.#slots.entries()) if (lease !== null) yield key;
  }

  /** The key's lease at the last revision, or 0 if it has none. */
  leaseOf(key: Key): LeaseId {
    return this.#slots.get(key)?.lease ?? 0;
  }

  /** The keys as they were just before the compaction revision, in the order of their names. */
  *bases(): Generator<KeyRecord, void> {
    const before = this.compactRevision - 1;
    for (const [key, { baseOffset, baseLength }] of this.#slots.entries()) {
      if (baseOffset >= 0) yield decodePut(this.#source.read(baseOffset, baseLength));
      if (baseOffset !== UNKNOWN_BASE) continue;
      // A placeholder version, invisible to reads, so that the deletion has something to delete.
      const value = new Uint8Array();
      yield { key, value, version: 1, createRevision: before, modRevision: before, lease: 0 };
    }
  }

  /**
   * Yields records from revision `from` on, in revision order: the last put of each key that
   * existed before the compaction revision, and then all later changes.
   */
  *records(from = 0): Generator<KeyRecord & { readonly stored: BoltRecord }, void> {
    for (const stored of this.#bolt.records("key")) {
      if (decodeRevision(stored.key) < from || this.#ignored.has(stored.offset)) continue;
      const record = decodeKeyRecord(stored);
      const { key, modRevision } = record;
      if (key === "" || !this.#options.isWanted(key)) continue;
      const isOld = modRevision < this.compactRevision;
      if (!isOld || this.#slots.get(key)?.baseOffset === stored.offset) yield { ...record, stored };
    }
  }
}

/** Records a limit violation if the key or its value is too large. */
export function checkSize(
  { key, value, modRevision }: KeyRecord,
  valueBytesMax: number,
  violations: LimitViolations,
): void {
  const valueBytes = value?.length ?? 0;
  if (key.length > KEY_BYTES_MAX) {
    violations.add(`key ${quoteName(key)} of ${key.length} bytes (at most ${KEY_BYTES_MAX})`);
  } else if (valueBytes > valueBytesMax) {
    const size = `${valueBytes} bytes (at most ${valueBytesMax})`;
    violations.add(`the value of ${quoteName(key)} at revision ${modRevision}, of ${size}`);
  }
}
