/** Attributes event loop time to labeled work, to report what caused a stall. */

/** The minimum time between samples, because reading the CPU time is itself slow. */
const SAMPLE_INTERVAL_MS = 5;

/** A label, and the CPU time spent under it. */
export interface WorkSample {
  readonly what: string;
  readonly ms: number;
}

/** The work of one iteration of the event loop. */
export interface LoopIteration {
  readonly ms: number;
  readonly longest: WorkSample;
}

/** The label for work that did not call `begin`. */
const UNNAMED = "something else";
const NOTHING: WorkSample = { what: UNNAMED, ms: 0 };

export class WorkProfiler {
  readonly #now: () => number;
  readonly #cpuTime: () => number;
  readonly #onSample: () => void;
  #what = "the start";
  #measuredAt: number;
  #cpuMs: number;
  #ms = 0;
  #longest = NOTHING;

  /**
   * `now` returns monotonic time, and `cpuTime` the CPU time of this thread, which excludes time
   * spent on other processes. Both are in milliseconds. `onSample` is called every few
   * milliseconds while there is work.
   */
  constructor(now: () => number, cpuTime: () => number, onSample = (): void => {}) {
    this.#now = now;
    this.#cpuTime = cpuTime;
    this.#onSample = onSample;
    this.#measuredAt = now();
    this.#cpuMs = cpuTime();
  }

  /** Marks the start of work with this label. */
  begin(what: string): void {
    const now = this.#now();
    if (now - this.#measuredAt >= SAMPLE_INTERVAL_MS) this.#measure(now);
    this.#what = what;
  }

  /** Returns the work since the previous call. The last few milliseconds may be missing. */
  endIteration(): LoopIteration {
    this.begin(UNNAMED);
    const round = { ms: this.#ms, longest: this.#longest };
    this.#ms = 0;
    this.#longest = NOTHING;
    return round;
  }

  #measure(now: number): void {
    const cpuTime = this.#cpuTime();
    const ms = Math.min(now - this.#measuredAt, cpuTime - this.#cpuMs);
    this.#measuredAt = now;
    this.#cpuMs = cpuTime;
    this.#ms += ms;
    if (ms > this.#longest.ms) this.#longest = { what: this.#what, ms };
    this.#onSample();
  }
}
