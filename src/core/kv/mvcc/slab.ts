/**
 * Large buffers that hold many values, outside of V8's heap.
 *
 * The bytes of a value are never overwritten, and no part of a slab is used twice: the garbage
 * collector frees a slab when nothing refers to it. So a view of a value stays correct for as long
 * as a response, a watch or a snapshot keeps it, whatever happens to the key.
 */

export class Slab {
  readonly buffer: ArrayBufferLike;
  /** All values allocated in this slab, including released ones. */
  values: SlabValue[] = [];
  /** The size of the values that are neither released nor moved. */
  usedBytes = 0;
  /** The number of log compactions when the slab was taken from the log, or else 0. */
  readonly logGeneration: number;

  constructor(buffer: ArrayBufferLike, logGeneration = 0) {
    this.buffer = buffer;
    this.logGeneration = logGeneration;
  }
}

/** A movable reference to a value in a slab. It takes half the memory of a Uint8Array. */
export class SlabValue {
  readonly length: number;
  slab: Slab;
  offset: number;
  /** Whether the keyspace no longer references the value. It remains readable. */
  isReleased = false;

  constructor(slab: Slab, offset: number, length: number) {
    this.length = length;
    this.slab = slab;
    this.offset = offset;
  }

  /** A zero-copy view, which must not be modified. It keeps the whole slab in memory. */
  get bytes(): Uint8Array {
    return new Uint8Array(this.slab.buffer, this.offset, this.length);
  }
}
