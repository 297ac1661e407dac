/** Attributes event loop time to labeled work, to report what caused a stall. */

/** The minimum time between samples, because reading the CPU time is itself slow. */
const FINE_MS = 5;

/** A label, and the CPU time spent under it. */
export interface Piece {
  readonly what: string;
  readonly ms: number;
}

/** The work of one iteration of the event loop. */
export interface Round {
  readonly ms: number;
  readonly longest: Piece;
}

/** The label for work that did not call `begin`. */
const UNNAMED = "something else";
const NOTHING: Piece = { what: UNNAMED, ms: 0 };

export class Turns {
  readonly #now: () => number;
  readonly #worked: () => number;
  #what = "the start";
  #measuredAt: number;
  #workedMs: number;
  #ms = 0;
  #longest = NOTHING;

  /**
   * `now` returns monotonic time, and `cpuTime` the CPU time of this thread, which excludes time
   * spent on other processes. Both are in milliseconds.
   */
  constructor(now: () => number, worked: () => number) {
    this.#now = now;
    this.#worked = worked;
    this.#measuredAt = now();
    this.#workedMs = worked();
  }

  /** Marks the start of work with this label. */
  begin(what: string): void {
    const now = this.#now();
    if (now - this.#measuredAt >= FINE_MS) this.#measure(now);
    this.#what = what;
  }

  /** Returns the work since the previous call. The last few milliseconds may be missing. */
  endRound(): Round {
    this.begin(UNNAMED);
    const round = { ms: this.#ms, longest: this.#longest };
    this.#ms = 0;
    this.#longest = NOTHING;
    return round;
  }

  #measure(now: number): void {
    const worked = this.#worked();
    const ms = Math.min(now - this.#measuredAt, worked - this.#workedMs);
    this.#measuredAt = now;
    this.#workedMs = worked;
    this.#ms += ms;
    if (ms > this.#longest.ms) this.#longest = { what: this.#what, ms };
  }
}
