/** Judges a node's disk by its syncs. A sync is slow if it takes over half an election timeout. */
import type { Log } from "../process/log.ts";
import { throttled } from "../process/throttle.ts";

/** The disk is slow if most of this many syncs were, so a single stall raises no alarm. */
const LATEST_SYNCS = 5;
/** After this long without a sync, the disk may have recovered unnoticed. */
const IDLE_MS = 30_000;

export class SlowDisk {
  readonly #limitMs: number;
  readonly #warn: (ms: number) => void;
  /** The durations of the latest syncs, oldest first. */
  readonly #latestMs: number[] = Array<number>(LATEST_SYNCS).fill(0);
  #syncedAt = Number.NEGATIVE_INFINITY;

  constructor(log: Pick<Log, "warn">, electionMs: number) {
    this.#limitMs = electionMs / 2;
    this.#warn = throttled((ms) =>
      log.warn(`the disk or the machine is slow: an fsync took ${Math.round(ms)} ms`),
    );
  }

  /** Warns of a slow sync. `now` is in milliseconds of a monotonic clock. */
  onSync(now: number, ms: number): void {
    if (ms > this.#limitMs) this.#warn(ms);
    else if (now - this.#syncedAt > IDLE_MS) this.#latestMs.fill(0);
    this.#latestMs.shift();
    this.#latestMs.push(ms);
    this.#syncedAt = now;
  }

  /** The median duration of the latest syncs if the disk is slow, and otherwise null. */
  slowSyncMs(now: number): number | null {
    if (now - this.#syncedAt > IDLE_MS) return null;
    const medianMs = this.#latestMs.toSorted((a, b) => a - b)[Math.floor(LATEST_SYNCS / 2)] ?? 0;
    return medianMs > this.#limitMs ? medianMs : null;
  }
}
