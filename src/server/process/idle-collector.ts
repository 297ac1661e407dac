/**
 * Returns memory to the operating system when a node becomes idle. V8 collects only while it
 * allocates, so an idle node would keep the memory of a compaction or a burst of requests.
 * Shrinking the heap stops the node for 30 to 150 ms, and discards optimized code, which halves the
 * rate of the next burst. So it waits for a long pause in reads and writes.
 *
 * The start is an exception. Loading the program inflates the young generation, and there is hardly
 * any optimized code to lose yet. So a small heap shrinks in the first quiet interval.
 */

export interface IdleCollectorDeps {
  /** The total time for which the event loop has worked, in milliseconds. */
  readonly activeMs: () => number;
  /** The memory of all objects and byte arrays, including garbage. */
  readonly allocatedBytes: () => number;
  /** The memory of the store and the log. When it falls, they have left garbage. */
  readonly dataBytes: () => number;
  /** A number that changes with each revision, and with each read that this node serves. */
  readonly operations: () => number;
  readonly collect: (options: { readonly shrinksHeap: boolean }) => void;
}

/** How often to call `step`. */
export const IDLE_CHECK_INTERVAL_MS = 1_000;
/** A node is busy if it works for longer than this in an interval. */
const BUSY_MS = 200;
/** A collection waits for this many idle intervals, so that it does not delay the next burst. */
export const IDLE_CHECKS = 10;
/** The heap shrinks after this many further idle intervals. */
export const SHRINK_CHECKS = 60;
/** Some nodes are never idle. They collect after this many intervals of light load. */
export const LIGHT_LOAD_CHECKS = 60;
/** The start of a node lasts for this many intervals. */
export const START_CHECKS = 5;
/** Up to this size, the heap shrinks quickly enough to do so at the start. */
const SMALL_HEAP_BYTES = 96 * 1024 * 1024;
/** A collection must be able to free this much, and this share of the data. */
const GARBAGE_BYTES_MIN = 16 * 1024 * 1024;
const GARBAGE_SHARE = 1 / 32;

export class IdleCollector {
  readonly #deps: IdleCollectorDeps;
  #activeMs = 0;
  #operations = 0;
  #idleChecks = 0;
  #lightLoadChecks = 0;
  /** Whether the last collection left the heap at its size. */
  #isShrinkDue = false;
  #dataBytes = 0;
  /** The estimated garbage since the last collection. */
  #garbageBytes = 0;
  #allocatedBytes = 0;
  /** The remaining intervals in which the heap may shrink without a long pause. */
  #startChecks = START_CHECKS;

  constructor(deps: IdleCollectorDeps) {
    this.#deps = deps;
  }

  step(): void {
    const deps = this.#deps;
    const [activeMs, dataBytes] = [deps.activeMs(), deps.dataBytes()];
    const [allocatedBytes, operations] = [deps.allocatedBytes(), deps.operations()];
    const isBusy = activeMs - this.#activeMs > BUSY_MS;
    // V8 soon frees the garbage of light work by itself.
    if (isBusy) this.#garbageBytes += Math.max(0, allocatedBytes - this.#allocatedBytes);
    this.#garbageBytes += Math.max(0, this.#dataBytes - dataBytes);
    this.#activeMs = activeMs;
    this.#dataBytes = dataBytes;
    this.#allocatedBytes = allocatedBytes;
    const isWorthwhile =
      this.#garbageBytes >= Math.max(GARBAGE_BYTES_MIN, dataBytes * GARBAGE_SHARE);
    const isQuiet = !isBusy && operations === this.#operations;
    this.#lightLoadChecks = isWorthwhile && !isBusy ? this.#lightLoadChecks + 1 : 0;
    this.#idleChecks = isQuiet && (isWorthwhile || this.#isShrinkDue) ? this.#idleChecks + 1 : 0;
    this.#operations = operations;
    const isSmall = dataBytes + allocatedBytes < SMALL_HEAP_BYTES;
    const shrinksAtStart = this.#startChecks > 0 && isQuiet && isSmall;
    this.#startChecks = shrinksAtStart ? 0 : Math.max(0, this.#startChecks - 1);
    const shrinksHeap = shrinksAtStart || this.#idleChecks >= SHRINK_CHECKS;
    const isIdle = shrinksHeap || (isWorthwhile && this.#idleChecks >= IDLE_CHECKS);
    if (!isIdle && this.#lightLoadChecks < LIGHT_LOAD_CHECKS) return;
    this.#garbageBytes = 0;
    this.#idleChecks = 0;
    this.#lightLoadChecks = 0;
    this.#isShrinkDue = !shrinksHeap;
    deps.collect({ shrinksHeap });
  }
}
