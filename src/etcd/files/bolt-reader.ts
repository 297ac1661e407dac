/**
 * Reads a bbolt file one page at a time. Every offset and length is checked, and a walk never reads
 * a page twice, so a malicious file cannot cause a loop. All methods throw MalformedError.
 */
import { MalformedError } from "../../lib/bytes.ts";
import {
  BUCKET_HEADER_BYTES,
  ELEMENT_BYTES,
  IS_BUCKET,
  isBolt,
  Meta,
  metaChecksum,
  PAGE_HEADER_BYTES,
  PageKind,
  VERSION,
} from "./bolt-format.ts";

/** A file that can be read at any offset. */
export interface ByteSource {
  readonly size: number;
  /** Returns exactly `length` bytes, which never change. The range is within `size`. */
  read(offset: number, length: number): Buffer;
}

export interface BoltRecord {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The file offset of the value. */
  readonly offset: number;
  readonly isBucket: boolean;
}

interface Page {
  readonly bytes: Buffer;
  readonly offset: number;
}

const PAGE_BYTES_MIN = 512;
const PAGE_BYTES_MAX = 64 * 1024;
/**
 * The maximum size of a page with its overflow, which is read at once. It fits dozens of the
 * largest values.
 */
const SPAN_BYTES_MAX = 256 * 1024 * 1024;
/** Each branch has at least two children, so no valid tree is this deep. */
const DEPTH_MAX = 48;
/** etcd has about ten buckets. */
const BUCKETS_MAX = 1_000;

export class BoltReader {
  /** Counts the transactions that have changed the file. */
  readonly transaction: bigint;
  readonly #source: ByteSource;
  readonly #pageBytes: number;
  readonly #pageCount: number;
  readonly #buckets = new Map<string, number | Page>();

  constructor(source: ByteSource) {
    this.#source = source;
    const first = readMeta(source, 0);
    this.#pageBytes = first.readUInt32LE(Meta.pageBytes);
    const isPowerOfTwo = (this.#pageBytes & (this.#pageBytes - 1)) === 0;
    if (!isPowerOfTwo || this.#pageBytes < PAGE_BYTES_MIN || this.#pageBytes > PAGE_BYTES_MAX) {
      throw new MalformedError(`a page size of ${this.#pageBytes} bytes`);
    }
    // Require both meta pages. Falling back to one, as bbolt does, could lose the last transaction.
    const second = readMeta(source, this.#pageBytes);
    const transactionOf = (page: Buffer) => page.readBigUInt64LE(Meta.transaction);
    const meta = transactionOf(second) > transactionOf(first) ? second : first;
    this.transaction = transactionOf(meta);
    this.#pageCount = Number(meta.readBigUInt64LE(Meta.pageCount));
    const bytes = this.#pageCount * this.#pageBytes;
    if (bytes > source.size) {
      throw new MalformedError(`it is cut off after ${source.size} of ${bytes} bytes`);
    }
    for (const record of this.#walk(Number(meta.readBigUInt64LE(Meta.root)))) {
      if (this.#buckets.size === BUCKETS_MAX) throw new MalformedError("too many buckets");
      this.#buckets.set(record.key.toString("latin1"), rootOf(record));
    }
  }

  get bucketNames(): readonly string[] {
    return [...this.#buckets.keys()];
  }

  /** The records of a bucket in the order of their keys; none if there is no such bucket. */
  records(bucket: string): Iterable<BoltRecord> {
    const root = this.#buckets.get(bucket);
    return root === undefined ? [] : this.#walk(root);
  }

  /** Looks up a key by linear scan, so use it only for small buckets. Returns null if absent. */
  get(bucket: string, key: string): Buffer | null {
    for (const record of this.records(bucket)) {
      if (record.key.toString("latin1") === key) return record.value;
    }
    return null;
  }

  *#walk(root: number | Page): Generator<BoltRecord, void> {
    const seen = new Uint8Array(typeof root === "number" ? Math.ceil(this.#pageCount / 8) : 0);
    /** For each level, the pages that are still to be read. */
    const path: Iterator<number | Page, unknown>[] = [[root].values()];
    let last: Buffer | null = null;
    for (let level = path.at(-1); level !== undefined; level = path.at(-1)) {
      const next = level.next();
      if (next.done === true) {
        path.pop();
        continue;
      }
      const page = typeof next.value === "number" ? this.#read(next.value, seen) : next.value;
      if (page.bytes.readUInt16LE(8) === PageKind.branch && typeof next.value === "number") {
        if (path.push(childrenOf(page)) > DEPTH_MAX) throw damaged(page, "is nested too deeply");
        continue;
      }
      for (const record of recordsOf(page)) {
        if (last !== null && last.compare(record.key) >= 0) throw damaged(page, "is out of order");
        last = record.key;
        yield record;
      }
    }
  }

  #read(id: number, seen: Uint8Array): Page {
    if (id < 2 || id >= this.#pageCount) throw new MalformedError(`there is no page ${id}`);
    const offset = id * this.#pageBytes;
    const first = { bytes: this.#source.read(offset, this.#pageBytes), offset };
    if (Number(first.bytes.readBigUInt64LE(0)) !== id) throw damaged(first, "has a wrong id");
    const count = 1 + first.bytes.readUInt32LE(12);
    const bytes = count * this.#pageBytes;
    if (id + count > this.#pageCount || bytes > SPAN_BYTES_MAX) throw damaged(first, "is too long");
    for (let each = id; each < id + count; each++) {
      const [at, bit] = [Math.floor(each / 8), 1 << (each % 8)];
      if (((seen[at] ?? 0) & bit) !== 0) throw damaged(first, "is used twice");
      seen[at] = (seen[at] ?? 0) | bit;
    }
    return count === 1 ? first : { bytes: this.#source.read(offset, bytes), offset };
  }
}

function readMeta(source: ByteSource, offset: number): Buffer {
  if (offset + Meta.end > source.size) throw new MalformedError("it is cut off in its header");
  const page = source.read(offset, Meta.end);
  if (!isBolt(page) || page.readBigUInt64LE(Meta.checksum) !== metaChecksum(page)) {
    throw new MalformedError(`the checksum of the meta page at offset ${offset} is wrong`);
  }
  const version = page.readUInt32LE(Meta.version);
  if (version !== VERSION) throw new MalformedError(`version ${version} of the bbolt format`);
  return page;
}

/** The id of the root page of a bucket, or its inline page. */
function rootOf({ value, offset, isBucket }: BoltRecord): number | Page {
  if (!isBucket || value.length < BUCKET_HEADER_BYTES) {
    throw new MalformedError(`no bucket at offset ${offset}`);
  }
  const id = Number(value.readBigUInt64LE(0));
  if (id !== 0) return id;
  const page = { bytes: value.subarray(BUCKET_HEADER_BYTES), offset: offset + BUCKET_HEADER_BYTES };
  if (page.bytes.length < PAGE_HEADER_BYTES) throw damaged(page, "is too short");
  return page;
}

/** The offset at which the elements of a page end. */
function endOfElements(page: Page): number {
  const end = PAGE_HEADER_BYTES + page.bytes.readUInt16LE(10) * ELEMENT_BYTES;
  if (end > page.bytes.length) throw damaged(page, "has too many elements");
  return end;
}

function childrenOf(page: Page): Iterator<number> {
  const ids: number[] = [];
  for (let at = PAGE_HEADER_BYTES, end = endOfElements(page); at < end; at += ELEMENT_BYTES) {
    ids.push(Number(page.bytes.readBigUInt64LE(at + 8)));
  }
  if (ids.length === 0) throw damaged(page, "is an empty branch");
  return ids.values();
}

function* recordsOf(page: Page): Generator<BoltRecord, void> {
  const { bytes, offset } = page;
  if (bytes.readUInt16LE(8) !== PageKind.leaf) throw damaged(page, "is of a wrong kind");
  const end = endOfElements(page);
  // Records must not overlap, or a small page could expand to gigabytes.
  let free = end;
  for (let at = PAGE_HEADER_BYTES; at < end; at += ELEMENT_BYTES) {
    const keyAt = at + bytes.readUInt32LE(at + 4);
    const valueAt = keyAt + bytes.readUInt32LE(at + 8);
    const valueEnd = valueAt + bytes.readUInt32LE(at + 12);
    if (keyAt < free || valueAt === keyAt || valueEnd > bytes.length) {
      throw damaged(page, "has a misplaced record");
    }
    free = valueEnd;
    yield {
      key: bytes.subarray(keyAt, valueAt),
      value: bytes.subarray(valueAt, valueEnd),
      offset: offset + valueAt,
      isBucket: (bytes.readUInt32LE(at) & IS_BUCKET) !== 0,
    };
  }
}

function damaged({ offset }: Page, what: string): MalformedError {
  return new MalformedError(`the page at offset ${offset} ${what}`);
}
