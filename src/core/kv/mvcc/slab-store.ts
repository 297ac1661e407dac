/**
 * Allocates the keys and values of a keyspace in slabs, and measures their fragmentation.
 *
 * A large value usually stays in the buffer in which it arrived, which is part of the Raft log or a
 * snapshot. That avoids a copy, and lets the in-memory log share memory with the state. When too
 * much slab space is unused, the emptiest slabs are marked, and reclaimer.ts moves their contents.
 */
import { must } from "../../../lib/assert.ts";
import { putString } from "../../../lib/bytes.ts";
import type { Key } from "./key.ts";
import { Slab, SlabValue } from "./slab.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** Smaller values are copied, because keys and headers would waste too much of their buffer. */
const IN_PLACE_BYTES_MIN = KIB;
/** Values are copied out of smaller buffers, as each buffer is work for the garbage collector. */
const IN_PLACE_BUFFER_BYTES_MIN = 64 * KIB;
/** New slabs grow with the store, from a page of memory to the size that is returned when freed. */
const SLAB_BYTES_MIN = 4 * KIB;
const SLAB_BYTES_MAX = MIB;
/** A larger value is copied to its own slab, to limit the waste at the end of shared slabs. */
const SHARED_BYTES_MAX = 32 * KIB;

/** Defragmentation starts when the unused space exceeds both this size and UNUSED_RATIO_MAX. */
export const UNUSED_BYTES_MIN = 8 * MIB;
/** The tolerated ratio of unused to used space. A lower ratio would need many more copies. */
export const UNUSED_RATIO_MAX = 1 / 8;
/** One round frees this share of the unused space. It must be large, as a round visits all rows. */
const ROUND_SHARE = 1 / 4;
/** Slabs are selected by their fill ratio, in steps of this size. */
const FILL_STEP = 0.1;
/**
 * Slabs above this fill ratio are never evacuated. Whenever UNUSED_RATIO_MAX is exceeded, at least
 * one slab is below it.
 */
const FILL_MAX = 0.9;

/** The value of no bytes. Its slab has id 0. */
export const EMPTY = new SlabValue(new Slab(new ArrayBuffer(0)), 0, 0);

export class SlabStore {
  /** The size of all keys and values that are not released. */
  usedBytes = 0;
  /** The total size of the slabs that hold them. */
  slabBytes = 0;
  private readonly byId: (Slab | null)[] = [EMPTY.slab];
  private readonly freeIds: number[] = [];
  private readonly byBuffer = new Map<ArrayBufferLike, Slab>();
  /** The slab that copies go to, and the offset of the next one. */
  private open = EMPTY.slab;
  private openOffset = 0;
  /** The number of calls of `onLogCompacted`. */
  private logGeneration = 0;
  /** The unused space in slabs that the log also references. */
  private unusedInLogBytes = 0;

  /**
   * Called when the log has dropped the existing slabs. The log still references the slabs of later
   * values, so those are not evacuated until the next call: that would copy them and free nothing.
   */
  onLogCompacted(): void {
    this.logGeneration += 1;
    this.unusedInLogBytes = 0;
  }

  get(id: number): Slab {
    return must(this.byId[id], "the slab was released");
  }

  keepKey(key: Key): SlabValue {
    const kept = this.allocate(key.length);
    putString(kept.slab.bytes, kept.offset, key);
    return kept;
  }

  /** Stores a value, possibly without copying it, so the caller must never modify its bytes. */
  keep(value: Uint8Array): SlabValue {
    const slab = value.length < IN_PLACE_BYTES_MIN ? null : this.slabContaining(value);
    if (slab === null) return this.copy(value);
    return this.add(new SlabValue(slab, value.byteOffset, value.length));
  }

  copy(bytes: Uint8Array): SlabValue {
    const kept = this.allocate(bytes.length);
    kept.slab.bytes.set(bytes, kept.offset);
    return kept;
  }

  /** Call this once for each result of `keep`, `keepKey` and `copy`. The bytes remain readable. */
  release({ slab, length }: SlabValue): void {
    if (length === 0) return;
    slab.usedBytes -= length;
    this.usedBytes -= length;
    if (this.isInLog(slab)) this.unusedInLogBytes += length;
    if (slab.usedBytes > 0) return;
    if (this.isInLog(slab)) this.unusedInLogBytes -= slab.bytes.length;
    this.byId[slab.id] = null;
    this.freeIds.push(slab.id);
    this.byBuffer.delete(slab.buffer);
    this.slabBytes -= slab.bytes.length;
  }

  /** If too much space is unused, marks the emptiest slabs as sparse. Returns whether it did. */
  markSparseSlabs(): boolean {
    const unused = this.slabBytes - this.usedBytes - this.unusedInLogBytes;
    if (unused <= Math.max(UNUSED_BYTES_MIN, this.usedBytes * UNUSED_RATIO_MAX)) return false;
    let marked = 0;
    for (let fill = FILL_STEP; fill <= FILL_MAX; fill += FILL_STEP) {
      for (const slab of this.byBuffer.values()) {
        const isKept = slab.isSparse || slab === this.open || this.isInLog(slab);
        if (isKept || slab.usedBytes > fill * slab.bytes.length) continue;
        slab.isSparse = true;
        marked += slab.bytes.length - slab.usedBytes;
        if (marked >= unused * ROUND_SHARE) return true;
      }
    }
    return marked > 0;
  }

  private isInLog({ logGeneration }: Slab): boolean {
    return logGeneration > 0 && logGeneration === this.logGeneration;
  }

  /** The slab for the buffer that contains `value`, or null if the value must be copied. */
  private slabContaining({ buffer, length }: Uint8Array): Slab | null {
    const known = this.byBuffer.get(buffer);
    if (known !== undefined) return known.isSparse ? null : known;
    return buffer.byteLength >= IN_PLACE_BUFFER_BYTES_MIN || length > SHARED_BYTES_MAX
      ? new Slab(buffer, this.logGeneration)
      : null;
  }

  private allocate(length: number): SlabValue {
    if (length === 0) return EMPTY;
    if (length > SHARED_BYTES_MAX) {
      return this.add(new SlabValue(new Slab(new ArrayBuffer(length)), 0, length));
    }
    if (this.openOffset + length > this.open.bytes.length) {
      const size = Math.min(Math.max(this.usedBytes, length, SLAB_BYTES_MIN), SLAB_BYTES_MAX);
      this.open = new Slab(new ArrayBuffer(size));
      this.openOffset = 0;
    }
    this.openOffset += length;
    return this.add(new SlabValue(this.open, this.openOffset - length, length));
  }

  private add(value: SlabValue): SlabValue {
    const { slab, length } = value;
    if (slab.usedBytes === 0) {
      slab.id = this.freeIds.pop() ?? this.byId.length;
      this.byId[slab.id] = slab;
      this.byBuffer.set(slab.buffer, slab);
      this.slabBytes += slab.bytes.length;
      if (this.isInLog(slab)) this.unusedInLogBytes += slab.bytes.length;
    }
    if (this.isInLog(slab)) this.unusedInLogBytes -= length;
    slab.usedBytes += length;
    this.usedBytes += length;
    return value;
  }
}
