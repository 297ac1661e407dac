/**
 * Holds each version of a keyspace as a row in typed arrays, with its key and value in slabs. The
 * garbage collector visits neither, so its pauses do not grow with the number of keys.
 *
 * Code outside this directory must not keep a row number. Readers get copies, which stay correct
 * after the row is freed. reclaimer.ts decides when that happens.
 *
 * A snapshot is loaded as rows, which one sort then turns into the index.
 */
import { byteString, type Uint64 } from "../../../lib/bytes.ts";
import type { Key } from "./key.ts";
import { KIND, NO_ROW, type Page, type Row, RowPages, wordOf } from "./row-pages.ts";
import { SlabValue } from "./slab.ts";
import { EMPTY, SlabStore } from "./slab-store.ts";
import { DERIVED, type LeaseId, storedValueBytes, type Version, VERSION_BYTES } from "./version.ts";

/** The kinds of rows. */
const LIVE = 1;
const DELETED = 2;
const EXPIRED = 3;

/** The fields of a row after its kind, as positions of 32-bit words. */
const PREVIOUS = 1;
/** Three words each: the slab's id, the offset and the length. */
const KEY = 2;
const VALUE = 5;
const OFFSET = 1;
const LENGTH = 2;
const LEASE_HIGH = 8;
const LEASE_LOW = 9;
/** Two words each, which hold a float. */
const MOD_REVISION = 10;
const CREATE_REVISION = 12;
const VERSION = 14;

const TWO_32 = 2 ** 32;
/** A lease id is a safe integer if its high word is less. */
const SAFE_HIGH_WORD = 2 ** 21;
/** A copy holds a longer key as a reference, so that the memory of a copy is bounded. */
const COPIED_KEY_BYTES_MAX = 128;

export type NewVersion = Omit<Version, "prev">;

interface Handle {
  rows: Rows | null;
}

export class Rows {
  readonly pages = new RowPages();
  readonly slabs = new SlabStore();
  /** Copies reach the rows through this, so that `detachCopies` can end that. */
  handle: Handle = { rows: this };

  /** Stores a version without a predecessor. The value must never be modified afterwards. */
  add({ key, stored, version, createRevision, modRevision, lease, expired }: NewVersion): Row {
    const row = this.pages.allocate(stored !== null ? LIVE : expired === true ? EXPIRED : DELETED);
    this.setBytes(row, KEY, this.slabs.keepKey(key));
    this.setBytes(row, VALUE, stored === null ? EMPTY : this.slabs.keep(storedValueBytes(stored)));
    const { floats } = this.pages.of(row);
    floats[(wordOf(row) + MOD_REVISION) >>> 1] = modRevision;
    floats[(wordOf(row) + CREATE_REVISION) >>> 1] = createRevision;
    floats[(wordOf(row) + VERSION) >>> 1] = version;
    if (lease !== undefined) this.setLease(row, lease);
    return row;
  }

  /** Sets the predecessor of a row. A put with a version of 0 derives its metadata from it. */
  link(row: Row, previous: Row): void {
    const { words, floats } = this.pages.of(row);
    words[wordOf(row) + PREVIOUS] = previous;
    if (!this.isLive(row) || this.versionOf(row) !== DERIVED.version) return;
    const exists = this.isLive(previous);
    floats[(wordOf(row) + VERSION) >>> 1] = exists ? this.versionOf(previous) + 1 : 1;
    floats[(wordOf(row) + CREATE_REVISION) >>> 1] = exists
      ? this.createRevisionOf(previous)
      : this.modRevisionOf(row);
  }

  free(row: Row): void {
    this.slabs.release(this.bytesAt(row, KEY));
    this.slabs.release(this.bytesAt(row, VALUE));
    this.pages.free(row);
  }

  /** Moves the key and value out of sparse slabs. Returns the number of bytes copied. */
  evacuate(row: Row): number {
    return this.evacuateField(row, KEY) + this.evacuateField(row, VALUE);
  }

  /** Returns a copy. Pass the key if it is at hand. */
  read(row: Row, key?: Key): Version {
    return new VersionCopy(this, row, key);
  }

  /** Keeps the existing copies from holding these rows in memory. Their `prev` becomes null. */
  detachCopies(): void {
    this.handle.rows = null;
    this.handle = { rows: this };
  }

  keyOf(row: Row): Key {
    return keyIn(this.bytesAt(row, KEY));
  }

  /** False for a tombstone, and for NO_ROW. */
  isLive(row: Row): boolean {
    return row !== NO_ROW && this.word(row, KIND) === LIVE;
  }

  previousOf(row: Row): Row {
    return this.word(row, PREVIOUS);
  }

  modRevisionOf(row: Row): number {
    return this.float(row, MOD_REVISION);
  }

  createRevisionOf(row: Row): number {
    return this.float(row, CREATE_REVISION);
  }

  versionOf(row: Row): number {
    return this.float(row, VERSION);
  }

  leaseOf(row: Row): LeaseId | undefined {
    return leaseAt(this.pages.of(row), wordOf(row));
  }

  hasLease(row: Row): boolean {
    const { words } = this.pages.of(row);
    return words[wordOf(row) + LEASE_HIGH] !== 0 || words[wordOf(row) + LEASE_LOW] !== 0;
  }

  /** The `versionBytes` of the row. */
  sizeOf(row: Row): number {
    const { words } = this.pages.of(row);
    const at = wordOf(row);
    if (words[at + KIND] !== LIVE) return VERSION_BYTES;
    return VERSION_BYTES + (words[at + KEY + LENGTH] ?? 0) + (words[at + VALUE + LENGTH] ?? 0);
  }

  /**
   * Binary search among rows in key order. Returns the position of the key, or if it is missing,
   * the bitwise complement of the position where it belongs.
   */
  search(sorted: readonly Row[], key: Key): number {
    let [from, to] = [0, sorted.length];
    // The rows between two bounds share with the key at least the prefix that both bounds do.
    let [commonBefore, commonAfter] = [0, 0];
    while (from < to) {
      const middle = (from + to) >>> 1;
      const row = sorted[middle] ?? NO_ROW;
      const { words } = this.pages.of(row);
      const { bytes } = this.slabs.get(words[wordOf(row) + KEY] ?? 0);
      const start = words[wordOf(row) + KEY + OFFSET] ?? 0;
      const length = words[wordOf(row) + KEY + LENGTH] ?? 0;
      const end = Math.min(length, key.length);
      let at = Math.min(commonBefore, commonAfter);
      while (at < end && bytes[start + at] === key.charCodeAt(at)) at++;
      const order = at < end ? (bytes[start + at] ?? 0) - key.charCodeAt(at) : length - key.length;
      if (order === 0) return middle;
      if (order < 0) {
        from = middle + 1;
        commonBefore = at;
      } else {
        to = middle;
        commonAfter = at;
      }
    }
    return ~from;
  }

  /** The byte of the key at this position, or -1 beyond its end. */
  keyByte(row: Row, at: number): number {
    const { slab, offset, length } = this.bytesAt(row, KEY);
    return at < length ? (slab.bytes[offset + at] ?? -1) : -1;
  }

  /** The length of the common prefix of two keys, which is known to be at least `from`. */
  commonLength(one: Row, other: Row, from: number): number {
    const a = this.bytesAt(one, KEY);
    const b = this.bytesAt(other, KEY);
    const end = Math.min(a.length, b.length);
    let at = from;
    while (at < end && a.slab.bytes[a.offset + at] === b.slab.bytes[b.offset + at]) at++;
    return at;
  }

  private word(row: Row, field: number): number {
    return this.pages.of(row).words[wordOf(row) + field] ?? 0;
  }

  private float(row: Row, field: number): number {
    return floatAt(this.pages.of(row), wordOf(row) + field);
  }

  private bytesAt(row: Row, field: number): SlabValue {
    return bytesAt(this.slabs, this.pages.of(row), wordOf(row) + field);
  }

  private setBytes(row: Row, field: number, { slab, offset, length }: SlabValue): void {
    const { words } = this.pages.of(row);
    const at = wordOf(row) + field;
    words[at] = slab.id;
    words[at + OFFSET] = offset;
    words[at + LENGTH] = length;
  }

  private setLease(row: Row, lease: Uint64): void {
    const { words } = this.pages.of(row);
    const isBig = typeof lease === "bigint";
    words[wordOf(row) + LEASE_HIGH] = isBig ? Number(lease >> 32n) : Math.floor(lease / TWO_32);
    words[wordOf(row) + LEASE_LOW] = isBig ? Number(BigInt.asUintN(32, lease)) : lease % TWO_32;
  }

  private evacuateField(row: Row, field: number): number {
    const before = this.bytesAt(row, field);
    if (!before.slab.isSparse) return 0;
    this.setBytes(row, field, this.slabs.copy(before.bytes));
    this.slabs.release(before);
    return before.length;
  }
}

export class VersionCopy implements Version {
  readonly stored: SlabValue | null;
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly lease: LeaseId | undefined;
  readonly expired: true | undefined;
  readonly #key: Key | SlabValue;
  readonly #handle: Handle;
  readonly #row: Row;

  constructor(rows: Rows, row: Row, key?: Key | SlabValue) {
    const page = rows.pages.of(row);
    const at = wordOf(row);
    const kind = page.words[at + KIND];
    this.stored = kind === LIVE ? bytesAt(rows.slabs, page, at + VALUE) : null;
    this.version = floatAt(page, at + VERSION);
    this.createRevision = floatAt(page, at + CREATE_REVISION);
    this.modRevision = floatAt(page, at + MOD_REVISION);
    this.lease = leaseAt(page, at);
    this.expired = kind === EXPIRED ? true : undefined;
    const kept = key ?? bytesAt(rows.slabs, page, at + KEY);
    this.#key = typeof kept === "string" || kept.length > COPIED_KEY_BYTES_MAX ? kept : keyIn(kept);
    this.#handle = rows.handle;
    this.#row = row;
  }

  get key(): Key {
    return typeof this.#key === "string" ? this.#key : keyIn(this.#key);
  }

  get prev(): Version | null {
    const place = VersionCopy.placeOf(this);
    if (place === null) return null;
    const previous = place.rows.previousOf(place.row);
    return previous === NO_ROW ? null : new VersionCopy(place.rows, previous, this.#key);
  }

  /** The row of a copy. Null for any other version, and if the row was freed. */
  static placeOf(version: Version): { readonly rows: Rows; readonly row: Row } | null {
    if (!(#handle in version)) return null;
    const [rows, row] = [version.#handle.rows, version.#row];
    if (rows === null || !rows.pages.isInUse(row)) return null;
    // If the row was used again, it has a later revision, or it was moved and has no predecessor.
    return rows.modRevisionOf(row) === version.modRevision ? { rows, row } : null;
  }
}

/** Small values are converted to integers, because V8 allocates an object for each float. */
function floatAt({ floats }: Page, word: number): number {
  const value = floats[word >>> 1] ?? 0;
  return value < TWO_32 / 2 ? value | 0 : value;
}

function bytesAt(slabs: SlabStore, { words }: Page, word: number): SlabValue {
  const slab = slabs.get(words[word] ?? 0);
  return new SlabValue(slab, words[word + OFFSET] ?? 0, words[word + LENGTH] ?? 0);
}

function leaseAt({ words }: Page, firstWord: number): LeaseId | undefined {
  const high = (words[firstWord + LEASE_HIGH] ?? 0) >>> 0;
  const low = (words[firstWord + LEASE_LOW] ?? 0) >>> 0;
  if (high === 0 && low === 0) return undefined;
  return high < SAFE_HIGH_WORD ? high * TWO_32 + low : (BigInt(high) << 32n) | BigInt(low);
}

function keyIn({ slab, offset, length }: SlabValue): Key {
  return byteString(slab.bytes, offset, offset + length) as Key;
}
