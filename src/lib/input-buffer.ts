/** Collects a frame or message that arrives from the network in parts, up to a limit. */
import { assert } from "./assert.ts";

const EMPTY = new Uint8Array(0);
const zeroed = (length: number): Uint8Array => new Uint8Array(length);

/** Parts are copied, so a sender cannot pin large reads in memory with tiny parts. */
export class InputBuffer {
  readonly #bytesMax: number;
  readonly #allocate: (length: number) => Uint8Array;
  #buffer: Uint8Array = EMPTY;
  #length = 0;

  /** The memory from `allocate` need not be zeroed. */
  constructor(bytesMax: number, allocate = zeroed) {
    this.#bytesMax = bytesMax;
    this.#allocate = allocate;
  }

  get length(): number {
    return this.#length;
  }

  /** The allocated memory, in bytes. */
  get capacity(): number {
    return this.#buffer.length;
  }

  /** How many more bytes the limit allows. */
  get room(): number {
    return this.#bytesMax - this.#length;
  }

  /** The content, without a copy. */
  get bytes(): Uint8Array {
    const buffer = this.#buffer;
    return this.#length === buffer.length ? buffer : buffer.subarray(0, this.#length);
  }

  /** Allocates up to the limit at once, so that no part is copied twice. */
  preallocate(): this {
    if (this.capacity < this.#bytesMax) this.#grow(this.#bytesMax);
    return this;
  }

  /** The part must fit into `room`. The buffer grows to at most twice its content. */
  append(part: Uint8Array): void {
    assert(part.length <= this.room, "the input exceeds the buffer's limit");
    const length = this.#length + part.length;
    if (length > this.capacity) this.#grow(Math.min(this.#bytesMax, 2 * length));
    this.#buffer.set(part, this.#length);
    this.#length = length;
  }

  #grow(capacity: number): void {
    const larger = this.#allocate(capacity);
    if (this.#length > 0) larger.set(this.bytes);
    this.#buffer = larger;
  }
}
