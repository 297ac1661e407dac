/** Linearizable reads of the revision, which the watches that ask for confirmations share. */
import type { Timeouts } from "../../lib/timeouts.ts";
import type { ReadBarrier } from "./read-barrier.ts";

/** No later revision was acknowledged before `startedAt`. */
export interface RevisionRead {
  readonly revision: number;
  /** By `performance.now()`. */
  readonly startedAt: number;
}

export interface SharedReadDeps {
  readonly store: { readonly revision: number };
  readonly readBarrier: Pick<ReadBarrier, "tryWaitForReadIndex">;
  readonly timeouts: Pick<Timeouts, "requestMs">;
}

export class SharedRead {
  readonly #deps: SharedReadDeps;
  #latest: RevisionRead | null = null;

  constructor(deps: SharedReadDeps) {
    this.#deps = deps;
  }

  /** Resolves to a read that started at this time or later, or to null if the read fails. */
  async since(time: number): Promise<RevisionRead | null> {
    if (this.#latest !== null && this.#latest.startedAt >= time) return this.#latest;
    const { store, readBarrier, timeouts } = this.#deps;
    const startedAt = performance.now();
    if (!(await readBarrier.tryWaitForReadIndex(timeouts.requestMs))) return null;
    this.#latest = { revision: store.revision, startedAt };
    return this.#latest;
  }
}
