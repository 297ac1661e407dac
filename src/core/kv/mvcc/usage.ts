/** Measures the space that the children of a prefix use. */
import { type Key, keyAfter, prefixEnd } from "./key.ts";
import type { KeyIndex } from "./key-index.ts";
import { type IncrementalRead, SliceBudget } from "./range.ts";
import { compareKeys } from "./tree.ts";
import { isLive, versionBytes, type Version } from "./version.ts";

/** Sizes are in the units of `versionBytes`. */
export interface Usage {
  readonly keys: number;
  readonly bytes: number;
  readonly historyBytes: number;
}

/**
 * A group of keys under a prefix that share their next path segments, like a subdirectory. A key
 * with too few segments is a child by itself.
 */
export interface Child {
  readonly prefix: Key;
  /** Whether the child is the single key `prefix`, without the longer keys that start with it. */
  readonly isKey: boolean;
}

export type ChildUsage = Child & Usage;

export interface UsageQuery {
  readonly prefix: Key;
  /** How many path segments a child adds to the prefix. */
  readonly depth: number;
  /** The maximum number of children in the result. */
  readonly limit: number;
}

export interface UsageReport extends Usage {
  /** The children with the most live and history bytes together, ordered by live bytes. */
  readonly children: readonly ChildUsage[];
  /** The number of smaller children, which only the totals include. */
  readonly omitted: number;
}

/** The costs in steps of seeking to a child and summing it, and of visiting one version. */
const SEEK_STEPS = 32;
const VERSION_STEPS = 4;

/**
 * Returns the child that contains `key`, under the prefix formed by the key's first `from` bytes. A
 * path segment has at least one byte and ends with a slash, so the first segment of
 * `/registry/pods/a` is `/registry/`. Prefix quotas depend on this rule, which makes it part of the
 * format.
 */
export function childOf(key: Key, from: number, depth = 1): Child {
  let length = from;
  for (let part = 0; part < depth; part++) {
    length = key.indexOf("/", length + 1) + 1;
    if (length === 0) return { prefix: key, isKey: true };
  }
  return { prefix: key.slice(0, length) as Key, isKey: false };
}

/** The exclusive end of a child's keys, or null if it is unbounded. */
export function endOf({ prefix, isKey }: Child): Key | null {
  return isKey ? keyAfter(prefix) : prefixEnd(prefix);
}

interface Walk extends Omit<UsageQuery, "limit"> {
  /** The compaction revision. If set, the history is measured, and the index must not change. */
  readonly historyFrom: number | null;
  /** Pass one budget to several walks to limit their combined work per slice. */
  readonly budget?: SliceBudget;
}

/**
 * Visits the children in key order. Live figures come from the sums of the index, so they cost one
 * seek for each child. History costs a few steps for each update or deletion.
 */
export function* visitChildren(
  index: KeyIndex,
  { prefix, depth, historyFrom, budget = new SliceBudget() }: Walk,
  visit: (child: ChildUsage) => void,
): IncrementalRead<void> {
  const span = { start: prefix, end: prefixEnd(prefix) };
  const history =
    historyFrom === null
      ? null
      : new HistoryCursor(index.historyIn(span, historyFrom), historyFrom, budget);
  let live: Iterator<Version, void> | null = null;
  for (let start: Key | null = prefix; start !== null; ) {
    live ??= index.liveFrom(start, span.end);
    const first: Version | null = live.next().value ?? null;
    const changed = history?.key ?? null;
    const key = changed !== null && (first === null || changed < first.key) ? changed : first?.key;
    if (key === undefined) return;
    const child = childOf(key, prefix.length, depth);
    start = endOf(child);
    // Consecutive single keys need no seek.
    const single = child.isKey && key === first?.key ? first : null;
    const { count: keys, bytes } =
      single === null
        ? index.liveSumsOf(child.prefix, start)
        : { count: 1, bytes: versionBytes(single) };
    const historyBytes = history === null ? 0 : yield* history.bytesBefore(start);
    visit({ prefix: child.prefix, isKey: child.isKey, keys, bytes, historyBytes });
    const isSliceDone = budget.spend(single === null ? SEEK_STEPS : VERSION_STEPS);
    if (single === null || isSliceDone) live = null;
    if (isSliceDone) yield;
  }
}

/** Sums the history of a range in key order. */
class HistoryCursor {
  readonly #versions: Iterator<Version, void>;
  readonly #from: number;
  readonly #budget: SliceBudget;
  #next: Version | null;

  constructor(versions: Iterator<Version, void>, from: number, budget: SliceBudget) {
    this.#versions = versions;
    this.#from = from;
    this.#budget = budget;
    this.#next = versions.next().value ?? null;
  }

  /** The next key that has changed, or null if there is none. */
  get key(): Key | null {
    return this.#next?.key ?? null;
  }

  /** Consumes the keys before `end`, and returns the size of their history. */
  *bytesBefore(end: Key | null): IncrementalRead<number> {
    let bytes = 0;
    while (this.#next !== null && (end === null || this.#next.key < end)) {
      let change: Version | null = this.#next;
      for (; change !== null && change.modRevision >= this.#from; change = change.prev) {
        bytes += bytesOfChange(change);
        if (this.#budget.spend(VERSION_STEPS)) yield;
      }
      this.#next = this.#versions.next().value ?? null;
      if (this.#budget.spend(VERSION_STEPS)) yield;
    }
    return bytes;
  }
}

/** What a change adds to the history: the version that it replaces, and its tombstone. */
function bytesOfChange(change: Version): number {
  const { prev } = change;
  const bytes = prev !== null && isLive(prev) ? versionBytes(prev) : 0;
  return isLive(change) ? bytes : bytes + versionBytes(change);
}

/** Totals a prefix, and keeps its largest children in memory that depends only on the limit. */
export function* readUsage(
  index: KeyIndex,
  query: UsageQuery & Walk,
): IncrementalRead<UsageReport> {
  const { limit } = query;
  const total = { keys: 0, bytes: 0, historyBytes: 0 };
  const children: ChildUsage[] = [];
  let [count, threshold] = [0, 0];
  const trim = () => children.sort((a, b) => totalOf(b) - totalOf(a)).splice(limit);
  yield* visitChildren(index, query, (child) => {
    count++;
    total.keys += child.keys;
    total.bytes += child.bytes;
    total.historyBytes += child.historyBytes;
    if (totalOf(child) <= threshold || children.push(child) < 2 * limit) return;
    threshold = totalOf(trim()[0] ?? child);
  });
  trim();
  children.sort(
    (a, b) => b.bytes - a.bytes || totalOf(b) - totalOf(a) || compareKeys(a.prefix, b.prefix),
  );
  return { ...total, children, omitted: count - children.length };
}

export function totalOf({ bytes, historyBytes }: Usage): number {
  return bytes + historyBytes;
}
