/**
 * The file format of bbolt, in which etcd keeps its data. Numbers are little-endian.
 *
 * ```
 * file    pages of one size; pages 0 and 1 are meta pages, and the later transaction counts
 * page    id (8), kind (2), count of elements (2), count of further pages that it fills (4)
 * meta    magic (4), version (4), page size (4), flags (4), root bucket (16), page of the
 *           freelist (8), count of pages (8), transaction (8), FNV-1a of all that (8)
 * branch  elements: offset of the key from the element (4), length of the key (4), child page (8)
 * leaf    elements: flags (4), offset of the key from the element (4), lengths of the key (4) and
 *           of the value (4), which follows the key
 * bucket  root page of its B+tree (8), sequence (8); if the page is 0, a leaf page follows inline
 * ```
 *
 * The values of the root bucket are the named buckets.
 */

export const MAGIC = 0xed0cdaed;
export const VERSION = 2;
export const PAGE_HEADER_BYTES = 16;
export const ELEMENT_BYTES = 16;
export const BUCKET_HEADER_BYTES = 16;

export const PageKind = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
/** The flag of a leaf element whose value is a bucket. */
export const IS_BUCKET = 0x01;

/** The offsets of the fields of a meta page. */
export const Meta = {
  magic: 16,
  version: 20,
  pageBytes: 24,
  root: 32,
  freelist: 48,
  pageCount: 56,
  transaction: 64,
  checksum: 72,
  end: 80,
} as const;

export function metaChecksum(page: Uint8Array): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of page.subarray(Meta.magic, Meta.checksum)) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  }
  return hash;
}

/** Whether a file with these first bytes is a bbolt database. */
export function isBolt(start: Buffer): boolean {
  return start.length >= Meta.version && start.readUInt32LE(Meta.magic) === MAGIC;
}
