/**
 * Limits the bytes of a node's writes in transit to what has crossed the network in the last
 * `targetMs`. That amount only doubles with each round trip, so at the start of a burst the window
 * also follows the rate that the link has just shown. A pause discards both measurements, because
 * the link may have become slow meanwhile.
 */

/** A traffic shaper may pass the first bytes at once, so a burst grows by at most this factor. */
const BURST_GROWTH_MAX = 8;
/**
 * A burst may fill the link for this multiple of the target time. Its rate is an underestimate,
 * because the measured time includes round trips in which the link was idle.
 */
const BURST_TARGETS = 2;
/** This share of the minimum always remains, because a delay may have another cause than load. */
const FLOOR_SHARE = 1 / 8;
/** A busy client sends its next write much sooner than this after the last one has ended. */
const PAUSE_MS = 50;

export interface WindowOptions {
  /** How long a write should be in transit at most. */
  readonly targetMs: number;
  readonly minBytes: number;
  /** Whether the minimum shrinks on a link that is too slow even for that. */
  readonly mayShrink: boolean;
}

export class WriteWindow {
  /** How long the last write was in transit. */
  latencyMs = 0;
  readonly #options: WindowOptions;
  #transitBytes = 0;
  /** The bytes that have crossed the network. Each counts for less as it gets older. */
  #carriedBytes = 0;
  #carriedAt = 0;
  /** While writes wait: the bytes that were both sent and delivered since a given time. */
  #burst: { readonly since: number; bytes: number } | null = null;

  constructor(options: WindowOptions) {
    this.#options = options;
  }

  bytesAt(now: number): number {
    const { minBytes, mayShrink } = this.#options;
    const measuredBytes = Math.max(this.#carriedBytesAt(now), this.#burstBytesAt(now));
    // Each node has a minimum of its own, so it must shrink faster than the latency grows.
    const share = mayShrink ? Math.max(this.#timelyShare ** 2, FLOOR_SHARE) : 1;
    return share * minBytes + measuredBytes;
  }

  /** Whether the writes in transit are too few to be the cause of a delay. */
  get isNearlyEmpty(): boolean {
    return this.#transitBytes < FLOOR_SHARE * this.#options.minBytes;
  }

  /** The size of the next write does not matter, so a write of any size gets its turn. */
  isFullAt(now: number): boolean {
    return this.#transitBytes >= this.bytesAt(now);
  }

  onSent(bytes: number, now: number): void {
    const isAfterPause = this.#transitBytes === 0 && now - this.#carriedAt > PAUSE_MS;
    if (isAfterPause) this.#carriedBytes = 0;
    this.#transitBytes += bytes;
  }

  /** The bytes are not in transit any more, whether or not they were delivered. */
  onReleased(bytes: number): void {
    this.#transitBytes -= bytes;
  }

  onDelivered(bytes: number, sentAt: number, now: number): void {
    this.latencyMs = now - sentAt;
    this.#carriedBytes = this.#carriedBytesAt(now) + this.#timelyShare * bytes;
    this.#carriedAt = now;
    if (this.#burst !== null) this.#burst.bytes += bytes;
  }

  /** Writes wait for room. `oldestSentAt` is the start of the oldest write in transit. */
  onFull(oldestSentAt: number): void {
    this.#burst ??= { since: oldestSentAt, bytes: 0 };
  }

  /** No write waits any more. */
  onDrained(): void {
    this.#burst = null;
  }

  #carriedBytesAt(now: number): number {
    const age = (now - this.#carriedAt) / this.#options.targetMs;
    return this.#carriedBytes * Math.exp(-age);
  }

  #burstBytesAt(now: number): number {
    if (this.#burst === null) return 0;
    const age = (now - this.#burst.since) / this.#options.targetMs;
    return age > 1 ? 0 : this.#burst.bytes * Math.min(BURST_TARGETS / age, BURST_GROWTH_MAX);
  }

  /** The share of the last write that has crossed the network within the target time. */
  get #timelyShare(): number {
    const { targetMs } = this.#options;
    return targetMs / Math.max(this.latencyMs, targetMs);
  }
}
