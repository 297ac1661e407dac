/**
 * Encodes responses that can be large. Lists are encoded directly from the stored items while the
 * response is sent, so they need no memory for the values.
 *
 * Requests use the library's decoders, which take too little time to justify replacing them.
 */
import { ByteWriter } from "../../lib/bytes.ts";
import { PIECE_BYTES, INLINE_WORK_BYTES, WINDOW_BYTES } from "../../net/request/limits.ts";
import { type LargeBody, piecePool } from "../../net/request/response-stream.ts";
import {
  type Entry,
  entryFields,
  type FieldEncoder,
  type FieldWriter,
  keyOnlyFields,
  numberBytes,
  ProtobufWriter,
  Sizer,
  varintBytes,
} from "../files/protobuf.ts";

/** A generator that measures a response's lists in slices, and returns the encoded message. */
export type Encoding = Generator<undefined, Uint8Array | LargeBody, undefined>;

/** Measuring this many items takes less than a millisecond. */
const SLICE_ITEMS = 8_192;
/** Enough for the fields of a response besides its lists. */
const FIELDS_BYTES = 64;
const NO_BYTES = new Uint8Array(0);

function allocate(length: number): Uint8Array {
  return Buffer.allocUnsafe(length);
}

type Part = () => Iterable<Uint8Array>;

export class MessageWriter extends ProtobufWriter {
  /** The output that precedes `out`. Only a message with a long list has parts. */
  readonly #parts: Part[] = [];
  #partsLength = 0;
  /**
   * The memory needed in addition to one output piece: the bytes already encoded, and the largest
   * item.
   */
  #heldBytes = 0;

  /** `buffer` is the initial buffer or its length. */
  constructor(buffer: Uint8Array | number = FIELDS_BYTES) {
    super(new ByteWriter(buffer, allocate));
  }

  get length(): number {
    return this.#partsLength + this.out.length;
  }

  header(encodedIds: Uint8Array, revision: number, term: number): void {
    this.begin(1, encodedIds.length + numberBytes(revision) + numberBytes(term));
    this.out.bytes(encodedIds);
    this.number(3, revision);
    this.number(4, term);
  }

  /** Writes a repeated field. `element` writes an item with its field number. */
  *list<Item>(items: readonly Item[], element: FieldEncoder<Item>): Generator<undefined, void> {
    const sizer = new Sizer();
    let largest = 0;
    let count = 0;
    for (const item of items) {
      const before = sizer.size;
      element(sizer, item);
      largest = Math.max(largest, sizer.size - before);
      if (++count % SLICE_ITEMS === 0) yield;
    }
    const { size } = sizer;
    if (size > INLINE_WORK_BYTES)
      return this.#add([() => piecesOf(items, element, size)], size, largest);
    this.out.reserve(size);
    for (const item of items) element(this, item);
  }

  /**
   * Writes a message that may have lists. If `choice` is set, the message is wrapped in a oneof,
   * with `choice` as its field number.
   */
  nested(field: number, inner: MessageWriter, choice?: number): void {
    const { length } = inner;
    if (choice !== undefined) this.begin(field, 1 + varintBytes(length) + length);
    this.begin(choice ?? field, length);
    if (inner.#parts.length > 0) this.#add(inner.#parts, inner.#partsLength, inner.#heldBytes);
    this.out.bytes(inner.out.finish());
  }

  /** Returns the encoded message. Valid only if `list` was not used. */
  whole(): Uint8Array {
    return this.out.finish();
  }

  finish(): Uint8Array | LargeBody {
    const { length } = this;
    if (length <= INLINE_WORK_BYTES) return this.whole();
    this.#add([], 0, 0);
    const parts = this.#parts;
    return {
      length,
      memoryBytes: Math.min(length, WINDOW_BYTES + this.#heldBytes),
      *pieces() {
        for (const part of parts) yield* part();
      },
    };
  }

  #add(parts: readonly Part[], length: number, heldBytes: number): void {
    const before = this.whole();
    if (before.length > 0) this.#parts.push(() => [before]);
    this.#parts.push(...parts);
    this.#partsLength += before.length + length;
    this.#heldBytes += before.length + heldBytes;
    this.out = new ByteWriter(FIELDS_BYTES, allocate);
  }
}

function* piecesOf<Item>(
  items: readonly Item[],
  element: FieldEncoder<Item>,
  length: number,
): Generator<Uint8Array, void> {
  let left = length;
  let out: MessageWriter | null = null;
  for (const item of items) {
    out ??= new MessageWriter(left > PIECE_BYTES / 2 ? piecePool.take() : left);
    element(out, item);
    if (out.length < Math.min(left, PIECE_BYTES)) continue;
    left -= out.length;
    yield out.whole();
    out = null;
  }
}

/** The fields of the message ResponseHeader. */
export interface Header {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: bigint;
  readonly raftTerm: bigint;
  /**
   * The cached encoding of the cluster and member ids, which cost more than the rest of a small
   * response.
   */
  readonly encodedIds: Uint8Array;
}

export function encodeIds(clusterId: bigint, memberId: bigint): Uint8Array {
  const out = new MessageWriter();
  out.number(1, clusterId);
  out.number(2, memberId);
  return new Uint8Array(out.whole());
}

/** Starts a response with its header, which is always field 1. */
export function withHeader(header: Header): MessageWriter {
  const out = new MessageWriter();
  out.header(header.encodedIds, Number(header.revision), Number(header.raftTerm));
  return out;
}

/** Starts a response nested in a transaction. Its header has only the revision. */
export function withRevision(revision: number): MessageWriter {
  const out = new MessageWriter();
  out.header(NO_BYTES, revision, 0);
  return out;
}

/** A response that consists of the header and a list. */
export function* listResponse<Item>(
  header: Header,
  items: readonly Item[],
  element: FieldEncoder<Item>,
): Encoding {
  const out = withHeader(header);
  if (items.length > 0) yield* out.list(items, element);
  return out.finish();
}

/** Writes an entry as field 2, which most responses use for it. */
export function entryElement(out: FieldWriter, entry: Entry): void {
  out.message(2, entryFields, entry);
}

export function keyOnlyElement(out: FieldWriter, entry: Entry): void {
  out.message(2, keyOnlyFields, entry);
}
