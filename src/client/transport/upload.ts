/** Sends a large body in chunks, which shows how far the upload has come. */
import { recentNow } from "../clock.ts";

/** From this size on, a slow link can explain why a request has no response yet. */
const LARGE_BYTES_MIN = 64 * 1024;
/** The socket takes the next chunk only when it has passed this one to the operating system. */
const CHUNK_BYTES = 64 * 1024;

/** The body of one attempt. Its times are by `now()`. */
export class Upload implements Iterable<Uint8Array> {
  readonly #body: Uint8Array;
  readonly #stopping = new AbortController();
  #progressAt = recentNow();
  #isComplete = false;

  /** Returns null if the body is small. */
  static of(body: Uint8Array | undefined): Upload | null {
    return body === undefined || body.length < LARGE_BYTES_MIN ? null : new Upload(body);
  }

  private constructor(body: Uint8Array) {
    this.#body = body;
  }

  get length(): number {
    return this.#body.length;
  }

  /** When the socket took its latest chunk, or else when the attempt began. */
  get progressAt(): number {
    return this.#progressAt;
  }

  /** Whether the socket has taken the last chunk. It may not have arrived yet. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Aborted by `withdraw`. */
  get withdrawn(): AbortSignal {
    return this.#stopping.signal;
  }

  /**
   * Withholds the rest of the body, so that no node can apply the request. Returns false if it is
   * too late for that.
   */
  withdraw(reason: unknown): boolean {
    if (!this.#isComplete) this.#stopping.abort(reason);
    return !this.#isComplete;
  }

  *[Symbol.iterator](): Generator<Uint8Array, void, void> {
    for (let start = 0; start < this.length; start += CHUNK_BYTES) {
      this.withdrawn.throwIfAborted();
      this.#progressAt = recentNow();
      this.#isComplete = start + CHUNK_BYTES >= this.length;
      yield this.#body.subarray(start, start + CHUNK_BYTES);
    }
  }
}
