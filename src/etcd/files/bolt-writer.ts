/**
 * Writes a bbolt file as a stream. The meta pages come first and name the last page, so the records
 * are visited twice: to count the pages, and to write them. Only one page of each level of a tree
 * is in memory.
 */
import { assert } from "../../lib/assert.ts";
import { ByteWriter } from "../../lib/bytes.ts";
import {
  BUCKET_HEADER_BYTES,
  ELEMENT_BYTES,
  IS_BUCKET,
  MAGIC,
  Meta,
  metaChecksum,
  PAGE_HEADER_BYTES,
  PageKind,
  VERSION,
} from "./bolt-format.ts";

export interface NewRecord {
  /** A byte string. */
  readonly key: string;
  /** The length of the value. */
  readonly length: number;
  /** Writes the value. */
  write(out: ByteWriter): void;
}

/** Records in key order. A null item lets the consumer yield to the event loop. */
export type NewRecords = Iterable<NewRecord | null>;

/** Buckets by name. Each function is called twice, and must return the same records both times. */
export type NewBuckets = ReadonlyMap<string, () => NewRecords>;

interface Child {
  /** The first key below this page. */
  readonly key: string;
  readonly id: number;
}

/** A page that has been assigned an id. `render` produces its bytes. */
type PlacedPage = { render(): Uint8Array } | null;

const PAGE_BYTES = 4096;
const FREELIST_PAGE = 2;
/** A leaf spans several pages, to waste less space at its end. bbolt splits it later. */
const LEAF_BYTES = 8 * PAGE_BYTES;
/** The number of etcd's revision keys that fit in one branch page. */
const BRANCH_CHILDREN = 118;
/** Spare bytes, because `ByteWriter` reallocates unless it has room for the longest number. */
const SLACK_BYTES = 16;
const EMPTY_CHUNK = new Uint8Array();

export function boltRecord(key: string, value: Uint8Array): NewRecord {
  return { key, length: value.length, write: (out) => out.bytes(value) };
}

/**
 * Yields the pages of the file. An empty chunk lets the consumer yield to the event loop. `onSize`
 * gets the file's size before its first page.
 */
export function* writeBolt(
  buckets: NewBuckets,
  onSize?: (bytes: number) => void,
): Generator<Uint8Array, void> {
  const counted = new Layout();
  for (const _page of counted.pages(buckets)) yield EMPTY_CHUNK;
  onSize?.(counted.pageCount * PAGE_BYTES);
  for (const id of [0, 1]) yield metaPage(id, counted);
  yield newPage({ id: FREELIST_PAGE, kind: PageKind.freelist, count: 0 }, 0).subarray(
    0,
    PAGE_BYTES,
  );
  const written = new Layout();
  for (const page of written.pages(buckets)) yield page?.render() ?? EMPTY_CHUNK;
  assert(written.pageCount === counted.pageCount, "the records changed between the two passes");
}

/** Gives each page the next free id. A tree is built from its leaves up, so its root comes last. */
class Layout {
  pageCount = FREELIST_PAGE + 1;
  root = 0;

  *pages(buckets: NewBuckets): Generator<PlacedPage, void> {
    const roots: NewRecord[] = [];
    for (const [name, records] of [...buckets].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      const header = Buffer.alloc(BUCKET_HEADER_BYTES);
      header.writeBigUInt64LE(BigInt(yield* this.#tree(records(), 0)));
      roots.push(boltRecord(name, header));
    }
    this.root = yield* this.#tree(roots, IS_BUCKET);
  }

  /** Returns the id of the root page. */
  *#tree(records: NewRecords, flags: number): Generator<PlacedPage, number> {
    /** For each level, the pages that have no parent yet. */
    const levels: Child[][] = [];
    for (const leaf of leavesOf(records)) {
      if (leaf === null) {
        yield null;
        continue;
      }
      const id = this.#place(leaf.bytes);
      yield { render: () => leafPage(id, leaf, flags) };
      yield* this.#add(levels, 0, { key: leaf.records[0]?.key ?? "", id });
    }
    for (let level = 0; ; level++) {
      const children = levels[level] ?? [];
      const [only] = children;
      if (only !== undefined && children.length === 1) return only.id;
      yield* this.#branch(levels, level, children);
    }
  }

  *#add(levels: Child[][], level: number, child: Child): Generator<PlacedPage, void> {
    const children = (levels[level] ??= []);
    // Keep two children for the last branch: bbolt panics when rebalancing a branch with one.
    if (children.push(child) < BRANCH_CHILDREN + 2) return;
    yield* this.#branch(levels, level, children.splice(0, BRANCH_CHILDREN));
  }

  *#branch(levels: Child[][], level: number, children: Child[]): Generator<PlacedPage, void> {
    const bytes = children.reduce((sum, { key }) => sum + ELEMENT_BYTES + key.length, 0);
    const id = this.#place(bytes);
    yield { render: () => branchPage(id, children, bytes) };
    yield* this.#add(levels, level + 1, { key: children[0]?.key ?? "", id });
  }

  #place(contentBytes: number): number {
    const id = this.pageCount;
    this.pageCount += pagesFor(contentBytes);
    return id;
  }
}

interface Leaf {
  readonly records: NewRecord[];
  /** Without the page header. */
  bytes: number;
}

/** Groups records into leaves. Without records, it yields one empty leaf. */
function* leavesOf(records: NewRecords): Generator<Leaf | null, void> {
  let leaf: Leaf = { records: [], bytes: 0 };
  for (const record of records) {
    if (record === null) {
      yield null;
      continue;
    }
    const bytes = ELEMENT_BYTES + record.key.length + record.length;
    if (leaf.bytes > 0 && PAGE_HEADER_BYTES + leaf.bytes + bytes > LEAF_BYTES) {
      yield leaf;
      leaf = { records: [], bytes: 0 };
    }
    leaf.records.push(record);
    leaf.bytes += bytes;
  }
  yield leaf;
}

function pagesFor(contentBytes: number): number {
  return Math.ceil((PAGE_HEADER_BYTES + contentBytes) / PAGE_BYTES);
}

/** Allocates a zeroed page with its header, plus SLACK_BYTES. */
function newPage(
  { id, kind, count }: { readonly id: number; readonly kind: number; readonly count: number },
  contentBytes: number,
): Buffer {
  const pages = pagesFor(contentBytes);
  const page = Buffer.alloc(pages * PAGE_BYTES + SLACK_BYTES);
  page.writeBigUInt64LE(BigInt(id), 0);
  page.writeUInt16LE(kind, 8);
  page.writeUInt16LE(count, 10);
  page.writeUInt32LE(pages - 1, 12);
  return page;
}

function leafPage(id: number, { records, bytes }: Leaf, flags: number): Uint8Array {
  const page = newPage({ id, kind: PageKind.leaf, count: records.length }, bytes);
  let element = PAGE_HEADER_BYTES;
  let at = element + records.length * ELEMENT_BYTES;
  for (const record of records) {
    page.writeUInt32LE(flags, element);
    page.writeUInt32LE(at - element, element + 4);
    page.writeUInt32LE(record.key.length, element + 8);
    page.writeUInt32LE(record.length, element + 12);
    at += page.write(record.key, at, "latin1");
    const out = new ByteWriter(page.subarray(at));
    record.write(out);
    assert(out.length === record.length, "a record differs from its declared length");
    at += record.length;
    element += ELEMENT_BYTES;
  }
  return page.subarray(0, -SLACK_BYTES);
}

function branchPage(id: number, children: readonly Child[], bytes: number): Uint8Array {
  const page = newPage({ id, kind: PageKind.branch, count: children.length }, bytes);
  let element = PAGE_HEADER_BYTES;
  let at = element + children.length * ELEMENT_BYTES;
  for (const child of children) {
    page.writeUInt32LE(at - element, element);
    page.writeUInt32LE(child.key.length, element + 4);
    page.writeBigUInt64LE(BigInt(child.id), element + 8);
    at += page.write(child.key, at, "latin1");
    element += ELEMENT_BYTES;
  }
  return page.subarray(0, -SLACK_BYTES);
}

function metaPage(id: number, { root, pageCount }: Layout): Uint8Array {
  const page = newPage({ id, kind: PageKind.meta, count: 0 }, 0);
  page.writeUInt32LE(MAGIC, Meta.magic);
  page.writeUInt32LE(VERSION, Meta.version);
  page.writeUInt32LE(PAGE_BYTES, Meta.pageBytes);
  page.writeBigUInt64LE(BigInt(root), Meta.root);
  page.writeBigUInt64LE(BigInt(FREELIST_PAGE), Meta.freelist);
  page.writeBigUInt64LE(BigInt(pageCount), Meta.pageCount);
  // bbolt writes even transactions to meta page 0, and odd ones to page 1.
  page.writeBigUInt64LE(BigInt(id), Meta.transaction);
  page.writeBigUInt64LE(metaChecksum(page), Meta.checksum);
  return page.subarray(0, PAGE_BYTES);
}
