/** Linearizable reads of the revision, which the watches that ask for confirmations share. */

/** No later revision was acknowledged before `startedAt`. */
export interface RevisionRead {
  readonly revision: number;
  /** By `performance.now()`. */
  readonly startedAt: number;
}

export interface SharedReadDeps {
  readonly store: { readonly revision: number };
  /** Resolves to whether this node has applied all that was committed before the call. */
  readonly tryCatchUp: () => Promise<boolean>;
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
    const startedAt = performance.now();
    if (!(await this.#deps.tryCatchUp())) return null;
    this.#latest = { revision: this.#deps.store.revision, startedAt };
    return this.#latest;
  }
}
