/**
 * Large buffers that hold many keys and values, outside of V8's heap.
 *
 * The bytes in a slab are never overwritten, and no part of a slab is used twice: the garbage
 * collector frees a slab when nothing refers to it. So a view of a value stays correct for as long
 * as a response, a watch or a snapshot keeps it, whatever happens to the key.
 */

export class Slab {
  readonly bytes: Uint8Array;
  readonly buffer: ArrayBufferLike;
  /** The number by which rows refer to the slab. It is valid while `usedBytes` is not 0. */
  id = 0;
  /** The size of the keys and values that rows refer to. A shared value counts for each row. */
  usedBytes = 0;
  /** Whether its contents are being moved to other slabs. */
  isSparse = false;
  /** The number of log compactions when the slab was taken from the log, or else 0. */
  readonly logGeneration: number;

  constructor(buffer: ArrayBufferLike, logGeneration = 0) {
    this.bytes = new Uint8Array(buffer);
    this.buffer = buffer;
    this.logGeneration = logGeneration;
  }
}

/** A reference to a key or value in a slab. It takes half the memory of a Uint8Array. */
export class SlabValue {
  readonly slab: Slab;
  readonly offset: number;
  readonly length: number;

  constructor(slab: Slab, offset: number, length: number) {
    this.slab = slab;
    this.offset = offset;
    this.length = length;
  }

  /** A zero-copy view, which must not be modified. It keeps the whole slab in memory. */
  get bytes(): Uint8Array {
    return new Uint8Array(this.slab.buffer, this.offset, this.length);
  }
}
