/** The keys that a user may read, or write: the union of the ranges of several roles. */
import { FIRST_KEY, type Key } from "../mvcc/key.ts";
import { type KeyRange, type Span, spanOf } from "../mvcc/query.ts";
import { compareKeys } from "../mvcc/tree.ts";

/** Sorted key ranges that neither overlap nor touch. */
export type Spans = readonly Span[];

export function spansOf(ranges: readonly KeyRange[]): Spans {
  return merged(ranges.map(spanFrom));
}

/**
 * Searches each role's spans, which are shared by all users of the role. The lists are merged
 * lazily, once the searches have cost as much as a merge would.
 */
export class KeyRanges {
  private lists: readonly Spans[];
  private searchesLeft: number;

  constructor(lists: readonly Spans[]) {
    this.lists = lists;
    this.searchesLeft = lists.reduce((sum, { length }) => sum + length, lists.length);
  }

  /** Whether the union contains every key of `range`. */
  covers(range: KeyRange): boolean {
    const { start, end } = spanFrom(range);
    return this.coversFrom(start, (reached) => (end !== null && end <= reached ? null : reached));
  }

  /**
   * Whether the union contains every key of a set. `firstFrom` returns the set's first key at or
   * after `start`, or null if there is none.
   */
  coversEach(firstFrom: (start: Key) => Key | null): boolean {
    return this.coversFrom(firstFrom(FIRST_KEY), firstFrom);
  }

  private coversFrom(first: Key | null, firstFrom: (start: Key) => Key | null): boolean {
    for (let key = first; key !== null; ) {
      const end = this.coveredUntil(key);
      if (end === key) return false;
      key = end === null ? null : firstFrom(end);
    }
    return true;
  }

  /** The furthest end of any span that contains `key`, or `key` itself if no span does. */
  private coveredUntil(key: Key): Key | null {
    this.searchesLeft -= this.lists.length;
    if (this.searchesLeft < 0 && this.lists.length > 1) this.lists = [merged(this.lists.flat())];
    let end: Key | null = key;
    for (const spans of this.lists) {
      const span = lastUpTo(spans, key);
      if (span !== undefined) end = laterOf(end, span.end);
    }
    return end;
  }
}

function merged(spans: readonly Span[]): Spans {
  const all: Span[] = [];
  for (const span of spans.toSorted((a, b) => compareKeys(a.start, b.start))) {
    const last = all.at(-1);
    if (last === undefined || (last.end !== null && last.end < span.start)) all.push(span);
    else all[all.length - 1] = { start: last.start, end: laterOf(last.end, span.end) };
  }
  return all;
}

/** The last span that starts at or before `key`. */
function lastUpTo(spans: Spans, key: Key): Span | undefined {
  let from = 0;
  let to = spans.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((spans[middle]?.start ?? key) <= key) from = middle + 1;
    else to = middle;
  }
  return from === 0 ? undefined : spans[from - 1];
}

/** The smallest storable key. A range that starts at the empty key effectively starts here. */
const FIRST = "\0" as Key;

function spanFrom(range: KeyRange): Span {
  const { start, end } = spanOf(range);
  return { start: start === FIRST_KEY ? FIRST : start, end };
}

function laterOf(a: Key | null, b: Key | null): Key | null {
  return a === null || b === null ? null : a > b ? a : b;
}
