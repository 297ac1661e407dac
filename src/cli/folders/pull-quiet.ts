/**
 * The wait of `pull --watch` before it deletes files. A change of several steps, such as a large
 * undo, can lack keys that its last step has. Their files would return without mode and owner.
 *
 * The wait does not make such a change atomic. The program can still run after a step that deletes
 * nothing, and files are deleted if the change pauses, fails or outlasts the longest wait.
 */

/** Longer than the pause between two steps. */
export const QUIET_MS = 2_000;
/** A prefix that never becomes quiet must not keep its files outdated for good. */
export const QUIET_WAIT_MAX_MS = 30_000;
/** A read that takes this long may have waited for an election, like the next step of a change. */
export const SLOW_READ_MS = QUIET_MS / 4;

export class QuietWait {
  readonly #onOver: () => void;
  #quietTimer: NodeJS.Timeout | undefined;
  #limitTimer: NodeJS.Timeout | undefined;
  #isQuiet = false;
  #isOverdue = false;

  constructor(onOver: () => void) {
    this.#onOver = onOver;
  }

  get isOver(): boolean {
    return this.#isQuiet || this.#isOverdue;
  }

  /**
   * Starts the wait, or continues it after a change. Quiet counts from this call, as no change is
   * received during the comparison before it.
   */
  wait(): void {
    this.#quietTimer ??= setTimeout(() => {
      this.#isQuiet = true;
      this.#onOver();
    }, QUIET_MS);
    this.#limitTimer ??= setTimeout(() => {
      this.#isOverdue = true;
      this.#onOver();
    }, QUIET_WAIT_MAX_MS);
  }

  noteChange(): void {
    clearTimeout(this.#quietTimer);
    this.#quietTimer = undefined;
    this.#isQuiet = false;
  }

  /**
   * An outage looks like a quiet prefix, so a wait that is over needs a successful read. `read`
   * resolves to whether the cluster has responded.
   */
  async confirm(read: () => Promise<boolean>): Promise<void> {
    const startedAt = performance.now();
    if (!(await read())) this.end();
    else if (performance.now() - startedAt > SLOW_READ_MS) this.noteChange();
  }

  /** Cancels both timers and resets the state, so the next `wait` has the full time limit. */
  end(): void {
    this.noteChange();
    clearTimeout(this.#limitTimer);
    this.#limitTimer = undefined;
    this.#isOverdue = false;
  }
}
