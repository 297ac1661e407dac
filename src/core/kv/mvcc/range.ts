/** Incremental reads of many keys at one revision. */
import { isWithinBounds, toResultItem, Selector, sizeOfItem, type Selection } from "./selection.ts";
import { FIRST_KEY, type Key, keyAfter, prefixEnd } from "./key.ts";
import type { KeyIndex, Scan } from "./key-index.ts";
import { type Grouping, type PageQuery, type Query, type Span, spanOf } from "./query.ts";
import { isLive, type KeyValue, keyValueOf, type LiveVersion } from "./version.ts";

/**
 * A read in which each `next()` does about a millisecond of work, and the last one returns the
 * result. The keyspace may change between slices, provided that the revision is not purged.
 */
export type IncrementalRead<Result> = Generator<undefined, Result, undefined>;

/** A query, the revision to read it at, and the limit for the size of its keys and values. */
interface Read<Wanted extends Query> {
  readonly query: Wanted;
  readonly revision: number;
  readonly bytesMax: number;
}

/** A read of specific keys at a revision. `bytesMax` limits the total size of keys and values. */
export interface KeysQuery {
  readonly keys: readonly Key[];
  readonly revision: number;
  readonly bytesMax: number;
}

export interface Page {
  /** The values are empty if the query is `keysOnly`. */
  readonly items: readonly KeyValue[];
  readonly prefixes: readonly Key[];
  /** The next page's start, or its exclusive end in reverse order. Null after the last page. */
  readonly next: Key | null;
}

/** The number of keys and versions that one slice visits, in about a millisecond. */
export const SLICE_STEPS = 4_096;
/** Copying this many bytes costs one step. */
const BYTES_PER_STEP = 256;
/** The cost of finding the earlier version of a changed key. */
const CHANGED_KEY_STEPS = 4;

/** The cost in steps of copying or comparing `bytes` bytes. */
export function stepsForBytes(bytes: number): number {
  return Math.ceil(bytes / BYTES_PER_STEP);
}

/** Counts the steps of a reader, which must yield whenever a slice is done. */
export class SliceBudget {
  private steps = 0;

  spend(steps: number): boolean {
    this.steps += steps;
    if (this.steps < SLICE_STEPS) return false;
    this.steps = 0;
    return true;
  }
}

/** Runs an incremental read to completion without yielding. */
export function runToCompletion<Result>(slices: IncrementalRead<Result>): Result {
  for (;;) {
    const step = slices.next();
    if (step.done === true) return step.value;
  }
}

/** Reads the first entries of a query that fit into `bytesMax`, but at least one. */
export function* readPage(
  index: KeyIndex,
  { query, revision, bytesMax }: Read<PageQuery>,
): IncrementalRead<Page> {
  const items: KeyValue[] = [];
  const prefixes: Key[] = [];
  let bytes = 0;
  const next = yield* scan(index, { query, revision }, (version, prefix) => {
    const size = prefix?.length ?? sizeOfItem(version, query);
    const count = items.length + prefixes.length;
    if (count > 0 && (count === query.limit || bytes + size > bytesMax)) return null;
    bytes += size;
    if (prefix !== null) prefixes.push(prefix);
    else items.push(toResultItem(version, query));
    return stepsForBytes(size);
  });
  return { items, prefixes, next };
}

/** A page of this size gives `onPage` about a millisecond of work. */
const PAGE = { limit: 256, bytesMax: 256 * 1024 };

/** Calls `onPage` with each page of the keys at `revision`, in key order. */
export function* readAll(
  index: KeyIndex,
  revision: number,
  onPage: (page: Page) => void,
): IncrementalRead<void> {
  const { limit, bytesMax } = PAGE;
  for (let key: Key | null = FIRST_KEY; key !== null; ) {
    const query = { key, end: null, limit, keysOnly: false, countOnly: false };
    const page: Page = yield* readPage(index, { query, revision, bytesMax });
    onPage(page);
    key = page.next;
    yield;
  }
}

/** Counts a range's keys at `revision`, visiting only the keys that have changed since. */
function* countKeys(index: KeyIndex, span: Span, revision: number): IncrementalRead<number> {
  const budget = new SliceBudget();
  let count = 0;
  for (let { start } = span; ; ) {
    let rest: Key | null = null;
    for (const newest of index.changedIn({ start, end: span.end }, revision)) {
      if (isLive(newest) || index.liveOf(newest.key) !== null) count--;
      if (index.asOf(newest, revision) !== null) count++;
      if (!budget.spend(CHANGED_KEY_STEPS)) continue;
      rest = keyAfter(newest.key);
      break;
    }
    count += index.liveSumsOf(start, rest ?? span.end).count;
    if (rest === null) return count;
    start = rest;
    yield;
  }
}

/** Beyond this many changed keys, searching for the earliest change is not worth the cost. */
const CHANGED_KEYS_MAX = 64;

/**
 * Returns a revision at or after `revision` up to which the range is unchanged, usually the one
 * before its next change. Returns null if the range has not changed at all.
 */
export function unchangedUntil(index: KeyIndex, span: Span, revision: number): number | null {
  const firsts: number[] = [];
  for (const newest of index.changedIn(span, revision)) {
    if (firsts.push(index.firstAfter(newest, revision).modRevision) > CHANGED_KEYS_MAX)
      return revision;
  }
  return firsts.length === 0 ? null : Math.min(...firsts) - 1;
}

/** Counts the keys and common prefixes on all pages of a query. */
export function* countRange(
  index: KeyIndex,
  query: PageQuery,
  revision: number,
): IncrementalRead<number> {
  const isPlain = query.grouping === undefined && query.bounds === undefined;
  if (isPlain) return yield* countKeys(index, spanOf(query), revision);
  let count = 0;
  yield* scan(index, { query, revision }, () => {
    count++;
    return 0;
  });
  return count;
}

/**
 * Reads each key at a revision, with null for a missing key. Returns null instead of a list if the
 * keys and values exceed `bytesMax`.
 */
export function* readKeys(
  index: KeyIndex,
  { keys, revision, bytesMax }: KeysQuery,
): IncrementalRead<readonly (KeyValue | null)[] | null> {
  const budget = new SliceBudget();
  const found: (KeyValue | null)[] = [];
  let bytes = 0;
  for (const key of keys) {
    const version = index.at(key, revision);
    const size = version === null ? 0 : version.key.length + version.stored.length;
    bytes += size;
    if (bytes > bytesMax) return null;
    found.push(version === null ? null : keyValueOf(version));
    if (budget.spend(index.treeCountAt(revision) + stepsForBytes(size))) yield;
  }
  return found;
}

/** Runs a query at a revision. Returns null if its keys and values exceed `bytesMax`. */
export function* readQuery(
  index: KeyIndex,
  { query, revision, bytesMax }: Read<Query>,
): IncrementalRead<Selection | null> {
  const count = yield* countKeys(index, spanOf(query), revision);
  if (query.countOnly) return { versions: [], bytes: 0, count, more: false };
  const selected = new Selector(query);
  const comparesValues = query.order?.by === "value";
  yield* scan(index, { query, revision }, (version) => {
    if (!selected.take(version) || selected.bytes > bytesMax) return null;
    return comparesValues ? stepsForBytes(version.stored.length) : 0;
  });
  if (selected.bytes > bytesMax) return null;
  return { versions: selected.versions(), bytes: selected.bytes, count, more: selected.more };
}

/**
 * Called for each key or, if `prefix` is not null, for the first key of each group. Returns the
 * cost in steps, or null to end the page before this entry.
 */
type Visit = (version: LiveVersion, prefix: Key | null) => number | null;

/** Which keys of the index a query has to visit, and in which direction. */
export function scanForQuery(query: Query): Scan {
  const { start, end } = spanOf(query);
  const isReverse = query.order?.by === "key" && query.order.isReverse;
  const { minModRevision = 0, minCreateRevision = 0 } = query.bounds ?? {};
  return { start, end, isReverse, since: Math.max(1, minModRevision, minCreateRevision) - 1 };
}

/** Visits the entries of a query. Returns the next page's start, or null after the last page. */
export function* scan(
  index: KeyIndex,
  { query, revision }: { query: Query & Pick<PageQuery, "grouping">; revision: number },
  visit: Visit,
): IncrementalRead<Key | null> {
  const { bounds, grouping = null } = query;
  const range = scanForQuery(query);
  const { isReverse, since } = range;
  const budget = new SliceBudget();
  let { start, end } = range;
  let versions = index.scan(range, revision);
  for (let next = versions.next(); next.done !== true; next = versions.next()) {
    const { key, modRevision } = next.value;
    const version = index.asOf(next.value, revision);
    const isListed = version !== null && isWithinBounds(version, bounds);
    const prefix = isListed && grouping !== null ? commonPrefix(key, grouping) : null;
    let steps = isListed ? visit(version, prefix) : 0;
    if (steps === null) return isReverse ? end : start;
    steps += stepsForBytes(key.length) + (modRevision > revision ? CHANGED_KEY_STEPS : 1);
    if (prefix !== null) steps += index.treeCountAt(revision);
    if (isReverse) end = prefix ?? key;
    else {
      const rest = prefix === null ? keyAfter(key) : prefixEnd(prefix);
      if (rest === null) break;
      start = rest;
    }
    // Seek again after a yield, because the index may have changed, and to skip a group.
    if (budget.spend(steps)) yield;
    else if (prefix === null) continue;
    versions = index.scan({ start, end, isReverse, since }, revision);
  }
  return null;
}

/** The key up to and including the first delimiter after the prefix, or null without one. */
function commonPrefix(key: Key, { prefixBytes, delimiter }: Grouping): Key | null {
  const at = key.indexOf(delimiter, prefixBytes);
  return at === -1 ? null : (key.slice(0, at + delimiter.length) as Key);
}
