/**
 * Invariant I17: from each entry to the next, cluster time advances by no more than real time. So
 * no lease ends early.
 */
import type { RaftLog } from "../../../src/core/raft/log.ts";
import { assert } from "../../../src/lib/assert.ts";

/** Cluster time is rounded down to whole milliseconds. */
const ROUNDING_MS = 1;

export class TimeChecker {
  /** For each entry, how far cluster time was ahead of the fastest clock when it was appended. */
  readonly #offsets = new Map<string, number>();

  /** Checks the new entries of a leader. `now` is the time of the fastest clock. */
  check(log: RaftLog, now: number): void {
    const nameOf = (index: number) => `${index}@${log.termAt(index)}`;
    let index = log.lastIndex;
    while (index > log.base.index && !this.#offsets.has(nameOf(index))) index -= 1;
    for (; index < log.lastIndex; index++) {
      const offset = log.entryAt(index + 1).time - now;
      const gainMs = offset - (this.#offsets.get(nameOf(index)) ?? offset);
      assert(gainMs <= ROUNDING_MS, () => `cluster time gains ${gainMs} ms at entry ${index + 1}`);
      this.#offsets.set(nameOf(index + 1), offset);
    }
  }
}
