/** Counts the successes and failures of each health check. */

export interface CheckCount {
  /** The probe: `health`, `livez` or `readyz`. */
  readonly type: string;
  readonly name: string;
  readonly successes: number;
  readonly failures: number;
  /** The last result. */
  readonly isOk: boolean;
}

export class ProbeCounts {
  readonly #counts = new Map<string, CheckCount>();

  add(type: string, name: string, { isOk }: Pick<CheckCount, "isOk">): void {
    const key = `${type}/${name}`;
    const before = this.#counts.get(key);
    const successes = (before?.successes ?? 0) + (isOk ? 1 : 0);
    const failures = (before?.failures ?? 0) + (isOk ? 0 : 1);
    this.#counts.set(key, { type, name, successes, failures, isOk });
  }

  get all(): readonly CheckCount[] {
    return [...this.#counts.values()];
  }
}
