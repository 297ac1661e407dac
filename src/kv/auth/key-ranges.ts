/** The keys that a user may read, or write: ranges that were granted one by one, merged. */
import { FIRST_KEY, type Key } from "../key.ts";
import { type KeyRange, spanOf } from "../query.ts";

interface Span {
  readonly start: Key;
  /** Null: it has no end. */
  readonly end: Key | null;
}

export class KeyRanges {
  /** In order, without two that touch. */
  private readonly spans: readonly Span[];

  constructor(ranges: readonly KeyRange[]) {
    const sorted = ranges.map(spanFrom).toSorted((a, b) => (a.start < b.start ? -1 : 1));
    const merged: Span[] = [];
    for (const { start, end } of sorted) {
      const last = merged.at(-1);
      if (last === undefined || (last.end !== null && last.end < start))
        merged.push({ start, end });
      else merged[merged.length - 1] = { start: last.start, end: laterOf(last.end, end) };
    }
    this.spans = merged;
  }

  /** Whether every key of `range` is in it. */
  covers(range: KeyRange): boolean {
    const { start, end } = spanFrom(range);
    const span = this.spans.findLast((each) => each.start <= start);
    if (span === undefined || (span.end !== null && span.end <= start)) return false;
    return span.end === null || (end !== null && end <= span.end);
  }

  /**
   * Whether the ranges contain every key that `firstFrom` finds. It returns the first key that is
   * not before `start`, or null if there is none.
   */
  coversEach(firstFrom: (start: Key) => Key | null): boolean {
    let key = firstFrom(FIRST_KEY);
    for (const { start, end } of this.spans) {
      if (key === null || key < start) break;
      if (end === null) return true;
      if (key < end) key = firstFrom(end);
    }
    return key === null;
  }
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
