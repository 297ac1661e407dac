/**
 * Decides how much the log writes with one sync.
 *
 * A fixed limit would cap the throughput of a disk with slow syncs, so that its node would fall
 * ever further behind. But a batch is a copy of its entries, and its first write waits for its
 * last. So batches grow only while syncs are slow, and only as far as they share the cost of one.
 * A follower still falls behind if clients write over half of its largest batch during each sync.
 */
import { currentValue, type Limit } from "../../lib/limit.ts";

/** The limit on a fast disk. A single larger write may exceed any limit. */
const USUAL_BATCH_BYTES = 2 * 1024 * 1024;
/** A batch that takes less time does not raise the limit. */
const SLOW_BATCH_MS = 100;
/**
 * How many times longer than a usual batch a larger one may take. This keeps batches small on a
 * disk that lacks bandwidth, where larger ones gain nothing.
 */
const DURATION_RATIO_MAX = 3;
/** Limits a batch above the usual size, because a running node decodes a batch in one step. */
const LARGE_BATCH_ENTRIES_MAX = 16_384;

export class BatchLimit {
  readonly #bytesMax: Limit;
  #bytes = USUAL_BATCH_BYTES;
  /** How long the last batch of the usual size took. */
  #usualMs = 0;

  constructor(bytesMax: Limit = USUAL_BATCH_BYTES) {
    this.#bytesMax = bytesMax;
  }

  /** Whether a batch of this size is within the limit only because syncs are slow. */
  isLarge(bytes: number): boolean {
    return bytes > USUAL_BATCH_BYTES && bytes <= this.#bytes;
  }

  allows(bytes: number, entries: number): boolean {
    if (bytes <= USUAL_BATCH_BYTES) return true;
    return bytes <= this.#bytes && entries <= LARGE_BATCH_ENTRIES_MAX;
  }

  /** Sets the limit for the next batch, after one of `bytes` has taken `ms` to become durable. */
  onDurable(bytes: number, ms: number): void {
    if (!this.isLarge(bytes)) this.#usualMs = ms;
    if (ms < SLOW_BATCH_MS) {
      this.#bytes = USUAL_BATCH_BYTES;
      return;
    }
    const bytesPerMs = Math.max(bytes, USUAL_BATCH_BYTES) / ms;
    const wanted = bytesPerMs * DURATION_RATIO_MAX * this.#usualMs;
    this.#bytes = Math.min(wanted, currentValue(this.#bytesMax));
  }
}
