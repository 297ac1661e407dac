/**
 * Allocates the values of a keyspace in slabs, and limits fragmentation.
 *
 * A value usually stays in the buffer in which it arrived, which is part of the Raft log or a
 * snapshot. That avoids a copy, and lets the in-memory log share memory with the state. When too
 * much slab space is unused, values move from the emptiest slabs to new ones. A value's location is
 * invisible to clients and peers.
 */
import { byteString } from "../../../lib/bytes.ts";
import { Slab, SlabValue } from "./slab.ts";
import type { StoredValue, Version } from "./version.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** Up to this size a value is a string in the heap, as a SlabValue itself takes 64 bytes. */
export const STRING_BYTES_MAX = 128;
/** Smaller values are copied, because keys and headers would waste too much of their buffer. */
const IN_PLACE_BYTES_MIN = KIB;
/** Values are copied out of smaller buffers, as each buffer is work for the garbage collector. */
const SLAB_BYTES_MIN = 64 * KIB;
const SLAB_BYTES_MAX = MIB;
/** A larger value is copied to its own slab, to limit the waste at the end of shared slabs. */
const SHARED_BYTES_MAX = 32 * KIB;

/** Defragmentation starts when the unused space exceeds both this size and UNUSED_RATIO_MAX. */
export const UNUSED_BYTES_MIN = 8 * MIB;
/** The tolerated ratio of unused to used space. A lower ratio would need many more copies. */
export const UNUSED_RATIO_MAX = 1 / 8;
/** One search selects the slabs whose fill ratio is within this distance of the lowest. */
const FILL_SPREAD = 1 / 16;
/**
 * Slabs above this fill ratio are never evacuated. Whenever UNUSED_RATIO_MAX is exceeded, at least
 * one slab is below it.
 */
const FILL_MAX = 0.9;
/** Copying this many bytes counts as one step of `tidy`. */
const STEP_BYTES = KIB;

export class ValueStore {
  /** The size of all values in slabs that are not released. */
  usedBytes = 0;
  /** The total size of the slabs that hold unreleased values. */
  slabBytes = 0;
  private readonly slabs = new Map<ArrayBufferLike, Slab>();
  /** The slab that copies go to, and the offset of the next one. */
  private open = new Slab(new ArrayBuffer(0));
  private openOffset = 0;
  /** A stack of slabs to evacuate. */
  private sparse: Slab[] = [];
  /** Deletions whose values are yet to be released. */
  private readonly deletions: Iterator<Version>[] = [];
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

  /** Stores a value, possibly without copying it, so the caller must never modify its bytes. */
  keep(value: Uint8Array): StoredValue {
    const { length } = value;
    if (length <= STRING_BYTES_MAX) return byteString(value);
    const slab = length < IN_PLACE_BYTES_MIN ? null : this.slabContaining(value);
    const stored = new SlabValue(slab ?? this.open, slab === null ? 0 : value.byteOffset, length);
    if (slab === null) this.copy(value, stored);
    this.add(stored);
    return stored;
  }

  /** Releases the value that `change` has replaced or deleted. */
  releaseBefore({ prev, stored }: Version): void {
    const replaced = prev?.stored;
    // A put with `ignore_value` reuses the previous value, which must not be released.
    if (!(replaced instanceof SlabValue) || replaced === stored || replaced.isReleased) return;
    replaced.isReleased = true;
    this.subtract(replaced);
  }

  /** Queues the values of a bulk deletion, which `tidy` releases incrementally. */
  releaseLater(deletions: Iterator<Version>): void {
    if (this.usedBytes > 0) this.deletions.push(deletions);
  }

  /**
   * Releases and moves values for about `steps` microseconds. Returns the number of steps done,
   * which is less than `steps` if no work remains.
   */
  tidy(steps: number): number {
    let done = 0;
    while (done < steps) {
      const step = this.releaseNext() || this.moveNext();
      if (step === 0) break;
      done += step;
    }
    return done;
  }

  private releaseNext(): number {
    const next = this.deletions.at(-1)?.next();
    if (next === undefined) return 0;
    if (next.done === true) this.deletions.pop();
    else this.releaseBefore(next.value);
    return 1;
  }

  private moveNext(): number {
    if (this.sparse.length === 0 && this.isWasteful) this.sparse = this.emptiestSlabs();
    const slab = this.sparse.at(-1);
    if (slab === undefined) return 0;
    const value = slab.values.pop();
    if (value === undefined) this.sparse.pop();
    if (value === undefined || value.isReleased) return 1;
    const { bytes } = value;
    this.subtract(value);
    this.copy(bytes, value);
    this.add(value);
    return Math.ceil(value.length / STEP_BYTES);
  }

  private get isWasteful(): boolean {
    return this.reclaimableBytes > Math.max(UNUSED_BYTES_MIN, this.usedBytes * UNUSED_RATIO_MAX);
  }

  private get reclaimableBytes(): number {
    return this.slabBytes - this.usedBytes - this.unusedInLogBytes;
  }

  private isInLog({ logGeneration }: Slab): boolean {
    return logGeneration > 0 && logGeneration === this.logGeneration;
  }

  /** Selects a small batch of the emptiest slabs to evacuate. */
  private emptiestSlabs(): Slab[] {
    const fillOf = (slab: Slab) =>
      slab === this.open || this.isInLog(slab) ? 1 : slab.usedBytes / slab.buffer.byteLength;
    let least = 1;
    for (const slab of this.slabs.values()) least = Math.min(least, fillOf(slab));
    const most = Math.min(least + FILL_SPREAD, FILL_MAX);
    const found: Slab[] = [];
    let wanted = this.reclaimableBytes * FILL_SPREAD;
    for (const slab of this.slabs.values()) {
      if (fillOf(slab) > most) continue;
      found.push(slab);
      wanted -= slab.buffer.byteLength - slab.usedBytes;
      if (wanted <= 0) break;
    }
    return found;
  }

  /** The slab for the buffer that contains `value`, or null if the buffer is too small. */
  private slabContaining({ buffer, length }: Uint8Array): Slab | null {
    const known = this.slabs.get(buffer);
    if (known !== undefined) return known;
    return buffer.byteLength >= SLAB_BYTES_MIN || length > SHARED_BYTES_MAX
      ? new Slab(buffer, this.logGeneration)
      : null;
  }

  /** Copies the bytes to free slab space, and points `value` at the copy. */
  private copy(bytes: Uint8Array, value: SlabValue): void {
    const { length } = bytes;
    if (length > SHARED_BYTES_MAX) {
      value.slab = new Slab(new ArrayBuffer(length));
      value.offset = 0;
    } else {
      if (this.openOffset + length > this.open.buffer.byteLength) {
        // A small store needs no large slabs.
        const size = Math.min(Math.max(this.usedBytes, SLAB_BYTES_MIN), SLAB_BYTES_MAX);
        this.open = new Slab(new ArrayBuffer(size));
        this.openOffset = 0;
      }
      value.slab = this.open;
      value.offset = this.openOffset;
      this.openOffset += length;
    }
    value.bytes.set(bytes);
  }

  private add(value: SlabValue): void {
    const { slab, length } = value;
    if (slab.usedBytes === 0) {
      this.slabs.set(slab.buffer, slab);
      this.slabBytes += slab.buffer.byteLength;
      if (this.isInLog(slab)) this.unusedInLogBytes += slab.buffer.byteLength;
    }
    if (this.isInLog(slab)) this.unusedInLogBytes -= length;
    slab.values.push(value);
    slab.usedBytes += length;
    this.usedBytes += length;
  }

  private subtract({ slab, length }: SlabValue): void {
    slab.usedBytes -= length;
    this.usedBytes -= length;
    if (this.isInLog(slab)) this.unusedInLogBytes += length;
    if (slab.usedBytes > 0) return;
    if (this.isInLog(slab)) this.unusedInLogBytes -= slab.buffer.byteLength;
    slab.values = [];
    this.slabs.delete(slab.buffer);
    this.slabBytes -= slab.buffer.byteLength;
  }
}
