/** A streamed response. It accounts for unread bytes, and applies back pressure to the sender. */
import { BufferPool } from "../../lib/buffer-pool.ts";
import { INLINE_WORK_BYTES, PIECE_BYTES, UNRESERVED_BYTES_MAX } from "./limits.ts";
import type { MemoryBudget, Reservation, SharedBytes } from "./memory.ts";

/** The connection to the client. It reports sent bytes through `ResponseStream.sent`. */
export interface ResponseSink {
  /** Queues the bytes, which it must not change. */
  write(bytes: Uint8Array): void;
  /** Ends the response at once, and drops what is queued. */
  abort(): void;
}

/** A response body that is encoded piece by piece. */
export interface LargeBody {
  /** Null: unknown until the body is encoded. */
  readonly length: number | null;
  /** The memory for encoding and sending it. */
  readonly memoryBytes: number;
  /** Each call yields the same pieces. */
  pieces(): Iterable<Uint8Array | string>;
}

/** What the stream needs from its request. */
export interface StreamOwner {
  reserve(bytes: number): Promise<void> | null;
  nextSlice(what: string): Promise<void>;
}

interface StreamDeps {
  readonly memory: MemoryBudget;
  readonly reservation: Reservation;
  readonly owner: StreamOwner;
  readonly sink: Pick<ResponseSink, "write">;
}

interface Unsent extends SharedBytes {
  /** The bytes charged to this stream alone. */
  readonly ownBytes: number;
  readonly isShared: boolean;
}

/** The sender pauses while this much is unsent. */
const UNSENT_BYTES_MAX = 128 * 1024;
/** The memory of a queued part besides its bytes. */
const PART_BYTES = 128;
/** While a body is measured, this fraction of its reserved memory may cache encoded pieces. */
const CACHE_SHARE = 2 / 3;

/**
 * Buffers for the pieces of large responses. Each piece is sent to one client, and its transport
 * may release it once the socket has taken all of it.
 */
export const piecePool = new BufferPool(PIECE_BYTES + INLINE_WORK_BYTES, 8);

export class ResponseStream {
  readonly #deps: StreamDeps;
  readonly #unsent: Unsent[] = [];
  readonly #held = new Set<SharedBytes>();
  #unsentBytes = 0;
  /** How many bytes of the first unsent part are already sent. */
  #offset = 0;
  #drained: PromiseWithResolvers<void> | null = null;
  #isClosed = false;

  constructor(deps: StreamDeps) {
    this.#deps = deps;
  }

  /** Whether the sender must wait for `drained`. */
  get isFull(): boolean {
    return this.#unsentBytes >= UNSENT_BYTES_MAX || (this.#unsentBytes > 0 && !this.#hasMemory());
  }

  /** Whether a large message may be encoded now. If not, wait for `drained`, and check again. */
  hasRoom(): boolean {
    return this.#unsentBytes < UNSENT_BYTES_MAX && this.#hasMemory();
  }

  /**
   * Returns false if the sender must wait for `drained`. Bytes shared by several streams count
   * once.
   */
  write(bytes: Uint8Array): boolean {
    const isShared = bytes.length > UNRESERVED_BYTES_MAX;
    const ownBytes = PART_BYTES + (isShared ? 0 : bytes.length);
    this.#queue({ bytes, holder: this.#deps.reservation, ownBytes, isShared });
    return !this.isFull;
  }

  /** Counts bytes that will be written later, until the returned function is called. */
  hold(bytes: Uint8Array): () => void {
    const { memory, reservation: holder } = this.#deps;
    const held = { bytes, holder };
    if (this.#isClosed) return () => {};
    this.#held.add(held);
    memory.share(held);
    return () => this.#held.delete(held) && memory.unshare(held);
  }

  /** Resolves when more can be sent, or when the request closes. */
  drained(): Promise<void> {
    if (this.#isClosed || this.hasRoom()) return Promise.resolve();
    const { memory, reservation } = this.#deps;
    if (!this.#hasMemory()) memory.whenRoom(this.#wake, reservation.client);
    this.#drained ??= Promise.withResolvers();
    return this.#drained.promise;
  }

  /**
   * Waits for memory, then encodes the body in slices as fast as the client reads it. `begin` is
   * called with its length before the first piece; if it returns false, no piece is sent.
   */
  async send(body: LargeBody, begin: (length: number) => boolean): Promise<void> {
    const { owner, reservation: holder } = this.#deps;
    await owner.reserve(body.memoryBytes);
    const { length, kept = null } =
      body.length === null ? await this.#measure(body) : { length: body.length };
    if (this.#isClosed || !begin(length)) return;
    for await (const piece of kept ?? this.#inSlices(body)) {
      // The reservation covers the piece.
      this.#queue({ bytes: bytesOf(piece), holder, ownBytes: 0, isShared: false });
      if (this.#unsentBytes >= UNSENT_BYTES_MAX) await this.drained();
    }
  }

  /** Reports that `count` more bytes have left the process. */
  sent(count: number): void {
    const { memory, reservation } = this.#deps;
    this.#offset += count;
    for (let first = this.#unsent[0]; first !== undefined; first = this.#unsent[0]) {
      if (first.bytes.length > this.#offset) break;
      this.#offset -= first.bytes.length;
      this.#unsent.shift();
      this.#release(first);
    }
    if (this.#unsent.length === 0) reservation.sending.end();
    else reservation.sending.advance(memory.clock.now(), count);
    if (this.#drained !== null && !this.isFull) this.#wake();
  }

  close(): void {
    const { memory } = this.#deps;
    this.#isClosed = true;
    this.#wake();
    for (const part of this.#unsent.splice(0)) this.#release(part);
    for (const held of this.#held) memory.unshare(held);
    this.#held.clear();
  }

  /** Keeps the encoded pieces if they fit into the body's memory, so most are encoded only once. */
  async #measure(body: LargeBody): Promise<{ length: number; kept?: Uint8Array[] | null }> {
    let length = 0;
    let kept: Uint8Array[] | null = [];
    for await (const piece of this.#inSlices(body)) {
      length += Buffer.byteLength(piece);
      if (length > body.memoryBytes * CACHE_SHARE) kept = null;
      kept?.push(bytesOf(piece));
    }
    return { length, kept };
  }

  async *#inSlices(body: LargeBody): AsyncGenerator<Uint8Array | string, void> {
    const { owner } = this.#deps;
    await owner.nextSlice("a large response");
    for (const piece of body.pieces()) {
      yield piece;
      await owner.nextSlice("a large response");
    }
  }

  #queue(part: Unsent): void {
    if (this.#isClosed || part.bytes.length === 0) return;
    const { memory, reservation, sink } = this.#deps;
    if (this.#unsent.length === 0) reservation.sending.advance(memory.clock.now(), 0);
    this.#unsent.push(part);
    this.#unsentBytes += PART_BYTES + part.bytes.length;
    if (part.ownBytes > 0) memory.add(reservation, "unread", part.ownBytes);
    if (part.isShared) memory.share(part);
    sink.write(part.bytes);
  }

  #release(part: Unsent): void {
    const { memory, reservation } = this.#deps;
    this.#unsentBytes -= PART_BYTES + part.bytes.length;
    if (part.ownBytes > 0) memory.add(reservation, "unread", -part.ownBytes);
    if (part.isShared) memory.unshare(part);
  }

  #hasMemory(): boolean {
    return this.#deps.memory.hasRoom("unread", this.#deps.reservation.client);
  }

  readonly #wake = (): void => {
    if (this.#unsentBytes >= UNSENT_BYTES_MAX && !this.#isClosed) return;
    this.#deps.memory.cancelWhenRoom(this.#wake);
    this.#drained?.resolve();
    this.#drained = null;
  };
}

function bytesOf(piece: Uint8Array | string): Uint8Array {
  return typeof piece === "string" ? Buffer.from(piece) : piece;
}
