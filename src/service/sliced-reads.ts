/** Runs reads of many keys in slices, so that other work of the event loop comes between them. */
import type { IncrementalRead } from "../kv/range.ts";
import type { Clock, Millis } from "../lib/clock.ts";
import { ServiceError } from "../request/errors.ts";

/** As many as there may be connections. More waiting reads would only use memory. */
const READS_MAX = 4_096;

/** One iteration of the event loop has so many small reads. None begins after this time. */
const SMALL_READS = 64;
const SMALL_READS_MS = 1;

/** Runs one slice of a read. Returns true when the read is complete. */
type Step = () => boolean;

/** All reads in progress take turns, slice by slice. */
export class SlicedReads {
  readonly #clock: Clock;
  readonly #reads: Step[] = [];
  #isDeferred = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves to the result of the read. Rejects with its error, or at the deadline. */
  run<Result>(slices: IncrementalRead<Result>, deadline: Millis): Promise<Result> {
    if (this.#reads.length >= READS_MAX) {
      const text = "this node has more reads under way than it can hold";
      return Promise.reject(new ServiceError("OVERLOADED", text));
    }
    return new Promise((resolve, reject) => {
      const step: Step = () => {
        try {
          const isLate = this.#clock.now() >= deadline;
          const next = isLate ? slices.throw(tooLong()) : slices.next();
          if (next.done !== true) return false;
          resolve(next.value);
        } catch (error) {
          reject(error);
        }
        return true;
      };
      this.#reads.push(step);
      if (this.#isDeferred) return;
      this.#isDeferred = true;
      this.#defer();
    });
  }

  /** What waits for a read also runs in this iteration, so its time counts, too. */
  #defer(): void {
    const count = Math.min(this.#reads.length, SMALL_READS);
    let end = Number.POSITIVE_INFINITY;
    let isOver = false;
    for (let left = count; left > 0; left--) {
      this.#clock.defer(() => {
        const now = this.#clock.now();
        end = Math.min(end, now + SMALL_READS_MS);
        isOver ||= now >= end || !this.#runNext();
        if (left > 1) return;
        this.#isDeferred = this.#reads.length > 0;
        if (this.#isDeferred) this.#defer();
      });
    }
  }

  /** Returns whether that was a small read: one that is complete after its slice. */
  #runNext(): boolean {
    const step = this.#reads.shift();
    if (step === undefined) return false;
    const isComplete = step();
    if (!isComplete) this.#reads.push(step);
    return isComplete;
  }
}

function tooLong(): ServiceError {
  const text = "this is too much to be read in time: ask for a smaller range or give it more time";
  return new ServiceError("READ_TIMEOUT", text);
}
