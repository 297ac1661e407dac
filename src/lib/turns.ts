/** Measures which work blocks the event loop. Each part of the program names its work. */

/** Shorter pieces of work are measured together, as the measurement takes time, too. */
const FINE_MS = 5;

/** A piece of work, with its processor time. */
export interface Piece {
  readonly what: string;
  readonly ms: number;
}

/** The work of one iteration of the event loop. */
export interface Round {
  readonly ms: number;
  readonly longest: Piece;
}

/** Work for which `begin` was not called. */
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
   * `now` is monotonic. `worked` is the processor time of this thread: time in which the machine
   * did other work does not count. Both are in milliseconds.
   */
  constructor(now: () => number, worked: () => number) {
    this.#now = now;
    this.#worked = worked;
    this.#measuredAt = now();
    this.#workedMs = worked();
  }

  /** The event loop begins with this work. */
  begin(what: string): void {
    const now = this.#now();
    if (now - this.#measuredAt >= FINE_MS) this.#measure(now);
    this.#what = what;
  }

  /** Returns the work since the last call, of which the last few milliseconds may be missing. */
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
