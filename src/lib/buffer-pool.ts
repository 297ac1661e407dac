/** Reuses large buffers of one size, because each new one brings a full collection closer. */

/** A buffer that is never released is garbage-collected, so releasing is optional. */
export class BufferPool {
  readonly bufferBytes: number;
  private readonly freeMax: number;
  private readonly free: ArrayBufferLike[] = [];
  private readonly taken = new WeakSet<ArrayBufferLike>();

  constructor(bufferBytes: number, freeMax: number) {
    this.bufferBytes = bufferBytes;
    this.freeMax = freeMax;
  }

  /** The buffer may still hold its previous content. */
  take(): Uint8Array {
    const buffer = this.free.pop() ?? new ArrayBuffer(this.bufferBytes);
    this.taken.add(buffer);
    return new Uint8Array(buffer);
  }

  /**
   * Returns a buffer to the pool, after which nothing may use it. Buffers that did not come from
   * this pool are ignored.
   */
  release({ buffer }: Uint8Array): void {
    if (this.taken.delete(buffer) && this.free.length < this.freeMax) this.free.push(buffer);
  }
}
