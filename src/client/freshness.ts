/**
 * Decides whether the local copy of a watch is current.
 *
 * An open stream proves nothing, because its node may be cut off or behind. So a linearizable read
 * regularly fetches the cluster's revision. Once the stream has reached that revision, the copy has
 * every change that was acknowledged before the read.
 */
import type { Caller } from "./caller.ts";
import { now } from "./clock.ts";
import { LinkedController } from "./linked-controller.ts";
import type { RangeOptions } from "./lists.ts";
import { backoffMs, pause } from "./retries.ts";
import { type Confirmation, RevisionProbe } from "./revision-probe.ts";
import type { Batch } from "./watch-stream.ts";

/** Exceeds the age of a confirmation on a healthy cluster, which is the sum of the next three. */
const STALE_AFTER_MS = 30_000;
const CONFIRM_INTERVAL_MS = 10_000;
/** A read for another followed value is used if it is at most this old. */
const SHARE_MS = 2_000;
/** How long a stream may take to reach a revision. An idle one reports it every 10 seconds. */
const CATCH_UP_MS = 12_000;
/** The same while the copy is stale. A new stream reports its revision at once. */
const STALE_CATCH_UP_MS = 250;
/** A stream that has received data within this time may be in the middle of a large revision. */
const ACTIVE_MS = 1_000;

export class Freshness {
  readonly #probe: RevisionProbe;
  readonly #range: RangeOptions;
  /** Aborted when the watch has ended. */
  readonly #ended: AbortSignal;
  /** The copy has all changes that were acknowledged before this time. */
  #confirmedAt = Number.NEGATIVE_INFINITY;
  /** Whether the stream has delivered the changes that its node had at the reconnection. */
  #isCaughtUp = false;
  /** The revision that the stream has reported since the last confirmation, or -1. */
  #reported = -1;
  #onReport: (() => void) | null = null;
  #stream: AbortController | null = null;
  /** When the stream last received data, by `performance.now()`. */
  #activeAt = 0;
  #confirming: AbortController | null = null;

  constructor(caller: Caller, range: RangeOptions, ended: AbortSignal) {
    this.#probe = RevisionProbe.of(caller);
    this.#range = range;
    this.#ended = ended;
  }

  /** Reads the clock, so that it is also correct just after a pause of the process. */
  get isStale(): boolean {
    return this.#ended.aborted || now() - this.#confirmedAt > STALE_AFTER_MS;
  }

  /** Must be called when the copy has been replaced by a list. */
  onListed({ sentAt }: Confirmation): void {
    this.#restart(sentAt);
    this.#isCaughtUp = true;
  }

  /** Aborting `stream` must make the watch reconnect. */
  onConnect(stream: AbortController): void {
    this.#stream = stream;
    this.onData();
  }

  onData(): void {
    this.#activeAt = performance.now();
  }

  onDisconnect(): void {
    this.#restart(Number.NEGATIVE_INFINITY);
    this.#isCaughtUp = false;
  }

  /** Must be called after a batch of the stream has been applied to the copy. */
  onApplied({ revision, events }: Batch): void {
    this.#isCaughtUp ||= events.some(({ type }) => type === "progress");
    if (!this.#isCaughtUp) return;
    this.#reported = revision;
    this.#onReport?.();
  }

  #restart(confirmedAt: number): void {
    this.#confirmedAt = confirmedAt;
    this.#reported = -1;
    this.#confirming?.abort();
    this.#confirming = new LinkedController(this.#ended);
    const { signal } = this.#confirming;
    this.#keepConfirming(signal).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
  }

  async #keepConfirming(signal: AbortSignal): Promise<never> {
    const startedAt = now();
    for (;;) {
      await pause(Math.max(0, this.#confirmedAt + CONFIRM_INTERVAL_MS - now()), signal);
      const { revision, sentAt } = await this.#read(startedAt, signal);
      await this.#untilReported(revision, signal);
      signal.throwIfAborted();
      this.#confirmedAt = sentAt;
      this.#reported = -1;
    }
  }

  async #read(startedAt: number, signal: AbortSignal): Promise<Confirmation> {
    for (let failures = 1; ; failures++) {
      const notBefore = Math.max(startedAt, now() - SHARE_MS);
      const found = await this.#probe.read({ range: this.#range, notBefore, signal: this.#ended });
      if (found !== null) return found;
      await pause(backoffMs(failures), signal);
    }
  }

  /** A stream that is late and idle reconnects once, to the node that has served the read. */
  async #untilReported(revision: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    if (this.#reported >= revision) return;
    const stream = this.#stream;
    const reconnect = (): void => {
      const leftMs = this.#activeAt + ACTIVE_MS - performance.now();
      if (leftMs > 0) timer = setTimeout(reconnect, leftMs);
      else stream?.abort();
    };
    let timer = setTimeout(reconnect, this.isStale ? STALE_CATCH_UP_MS : CATCH_UP_MS);
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.#onReport = () => {
      if (this.#reported >= revision) resolve(null);
    };
    signal.addEventListener("abort", resolve);
    await promise;
    signal.removeEventListener("abort", resolve);
    clearTimeout(timer);
  }
}
