/** The keys that a user may read, or write: the union of the ranges of several roles. */
import { FIRST_KEY, type Key } from "../mvcc/key.ts";
import { type KeyRange, type Span, spanOf } from "../mvcc/query.ts";
import { compareKeys } from "../mvcc/tree.ts";

/** In order, without two that touch. */
export type Spans = readonly Span[];

export function spansOf(ranges: readonly KeyRange[]): Spans {
  return merged(ranges.map(spanFrom));
}

/**
 * Searches the spans of each role, which all users of the role share. They are merged only when the
 * searches have cost as much as that does.
 */
export class KeyRanges {
  private lists: readonly Spans[];
  private searchesLeft: number;

  constructor(lists: readonly Spans[]) {
    this.lists = lists;
    this.searchesLeft = lists.reduce((sum, { length }) => sum + length, lists.length);
  }

  /** Whether every key of `range` is in it. */
  covers(range: KeyRange): boolean {
    const { start, end } = spanFrom(range);
    return this.coversFrom(start, (reached) => (end !== null && end <= reached ? null : reached));
  }

  /**
   * Whether the ranges contain every key that `firstFrom` finds. It returns the first key that is
   * not before `start`, or null if there is none.
   */
  coversEach(firstFrom: (start: Key) => Key | null): boolean {
    return this.coversFrom(firstFrom(FIRST_KEY), firstFrom);
  }

  private coversFrom(first: Key | null, firstFrom: (start: Key) => Key | null): boolean {
    for (let key = first; key !== null; ) {
      const end = this.reach(key);
      if (end === key) return false;
      key = end === null ? null : firstFrom(end);
    }
    return true;
  }

  /** The latest end of a span that contains `key`; `key` itself if none does. */
  private reach(key: Key): Key | null {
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

/** The last span that does not start after `key`. */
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

/** Nothing is before this key, so ranges that begin with no key at all begin here. */
const FIRST = "\0" as Key;

function spanFrom(range: KeyRange): Span {
  const { start, end } = spanOf(range);
  return { start: start === FIRST_KEY ? FIRST : start, end };
}

function laterOf(a: Key | null, b: Key | null): Key | null {
  return a === null || b === null ? null : a > b ? a : b;
}
