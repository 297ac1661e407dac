/**
 * Tells for how long the oldest unarchived entry has waited. The monotonic clock ends with the
 * process, cluster time stops without a leader, and a wall clock can be wrong. So the age is the
 * highest that any of them gives.
 */
import type { KvStore } from "../../core/kv/store.ts";
import type { Clock } from "../../lib/clock.ts";
import type { EntryId } from "../layout/archive-format.ts";

/** The logged clocks cover earlier terms. */
const TERMS_MAX = 16;
/** An entry counts as late if it is applied with this much more delay than an earlier one. */
const LATE_MS = 50;
/** The time of a commit that a clock cannot tell. Any other estimate is earlier. */
const UNKNOWN = Number.POSITIVE_INFINITY;

interface AgeDeps {
  readonly source: { readonly store: Pick<KvStore, "times"> };
  readonly clock: Clock;
  readonly wallClock: () => number;
}

/** An entry, and the latest time on the monotonic clock at which it can have been committed. */
interface Dated {
  readonly entry: EntryId;
  readonly at: number;
}

export class BacklogAge {
  readonly #deps: AgeDeps;
  #first: Dated | null = null;
  /** The last applied entry of each recent term, and an earlier one if the last was late. */
  #termEnds: Dated[] = [];
  /** The entries up to this one may be from before the start. */
  #inheritedIndex = 0;
  /** The wall clock at the start, minus the monotonic clock. */
  #wallOffsetMs = 0;

  constructor(deps: AgeDeps) {
    this.#deps = deps;
  }

  /** The entry whose age counts, or null if none waits. */
  get first(): EntryId | null {
    return this.#first?.entry ?? null;
  }

  get ms(): number {
    if (this.#first === null) return 0;
    const { entry, at } = this.#first;
    return Math.max(this.#deps.clock.now() - at, this.of(entry));
  }

  /** The age of any applied entry. */
  of(entry: EntryId): number {
    const since = Math.min(
      this.#byClusterTime(entry),
      this.#byLoggedClocks(entry),
      this.#byOwnWallClock(entry),
    );
    return this.#deps.clock.now() - since;
  }

  /** `lastIndex` is the end of the log that the node starts with. */
  start(lastIndex: number): void {
    const { clock, wallClock } = this.#deps;
    this.#inheritedIndex = lastIndex;
    this.#wallOffsetMs = wallClock() - clock.now();
  }

  noteApplied(entry: EntryId): void {
    const now = this.#deps.clock.now();
    const ends = this.#termEnds;
    const ownTerm = ends.splice(ends.findLastIndex((end) => end.entry.term !== entry.term) + 1);
    // A node that catches up applies entries late, which would make older ones look younger.
    const timely = ownTerm.find(({ entry: { index, time }, at }) => {
      return index >= (this.first?.index ?? Infinity) && now - at > entry.time - time + LATE_MS;
    });
    if (timely !== undefined) ends.push(timely);
    ends.push({ entry, at: now });
    ends.splice(0, ends.length - TERMS_MAX);
  }

  /** Sets the oldest waiting entry, or an earlier one if that is unknown. Null means none. */
  countFrom(entry: EntryId | null): void {
    if (entry?.index === this.first?.index) return;
    this.#first = entry && { entry, at: this.#byClusterTime(entry) };
  }

  #byClusterTime({ index, time }: EntryId): number {
    const later = this.#termEnds.filter(({ entry }) => entry.index >= index);
    return Math.min(...later.map(({ entry, at }) => at - (entry.time - time)));
  }

  /** Includes the periods without a leader that this node has missed. */
  #byLoggedClocks({ term, time }: EntryId): number {
    const { clocks } = this.#deps.source.store.times;
    const last = this.#termEnds.at(-1);
    if (last === undefined || last.entry.term === term) return UNKNOWN;
    const [date, lastDate] = [clocks.timeAt(time), clocks.timeAt(clocks.after(last.entry.time))];
    return date === null || lastDate === null ? UNKNOWN : last.at - (lastDate - date);
  }

  /** Includes the time for which the cluster was down, before any leader has logged its clock. */
  #byOwnWallClock({ index, time }: EntryId): number {
    if (index > this.#inheritedIndex) return UNKNOWN;
    const { clocks } = this.#deps.source.store.times;
    const clock = clocks.logged.findLast(({ since }) => since <= time) ?? clocks.logged[0];
    if (clock === undefined) return UNKNOWN;
    // Either the clock of that time or its later correction may be ahead.
    return Math.min(time + clock.offset, clocks.timeAt(time) ?? UNKNOWN) - this.#wallOffsetMs;
  }
}
