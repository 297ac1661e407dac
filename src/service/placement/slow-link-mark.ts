/**
 * Records that this node was slow as a leader. Links can recover unnoticed, so the mark expires. It
 * lasts longer each time that it returns, so that equally slow members seldom take turns.
 */

/** The first mark lasts two minutes, and the duration doubles this often. */
const DOUBLINGS_MAX = 5;
/** After this many times its duration, a new mark counts as a new problem. */
const RESET_FACTOR = 4;

export class SlowLinkMark {
  readonly #firstMs: number;
  #bytesPerS = 0;
  #setAt = Number.NEGATIVE_INFINITY;
  #doublings = 0;

  constructor(absenceMs: number) {
    this.#firstMs = 2 * absenceMs;
  }

  get durationMs(): number {
    return this.#firstMs * 2 ** this.#doublings;
  }

  /** What the node's links carried. Null if there is no mark. */
  bytesPerSAt(now: number): number | null {
    return now - this.#setAt < this.durationMs ? this.#bytesPerS : null;
  }

  set(bytesPerS: number, now: number): void {
    const age = (now - this.#setAt) / this.durationMs;
    if (age >= RESET_FACTOR) this.#doublings = 0;
    else if (age >= 1) this.#doublings = Math.min(this.#doublings + 1, DOUBLINGS_MAX);
    this.#bytesPerS = bytesPerS;
    this.#setAt = now;
  }
}
