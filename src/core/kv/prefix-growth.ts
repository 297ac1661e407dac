/** Checks the net growth of a command against the prefix quotas, and measures how full they are. */
import { must } from "../../lib/assert.ts";
import { type Key, lowerBound } from "./mvcc/key.ts";
import type { KeyIndex } from "./mvcc/key-index.ts";
import type { Keyspace } from "./mvcc/keyspace.ts";
import { type KeyRange, type Span, spanOf } from "./mvcc/query.ts";
import { type IncrementalRead, SliceBudget } from "./mvcc/range.ts";
import { compareKeys } from "./mvcc/tree.ts";
import { type Child, childOf, endOf, visitChildren } from "./mvcc/usage.ts";
import { versionBytes, VERSION_BYTES } from "./mvcc/version.ts";
import type { PrefixQuota, PrefixQuotas } from "./prefix-quotas.ts";

/** The limit that a command would exceed. */
export interface ExceededQuota {
  /**
   * The quota's prefix or, for a per-child quota, the child's. A key that the command writes starts
   * with it.
   */
  readonly prefix: Key;
  readonly unit: "bytes" | "keys";
  readonly limit: number;
}

/** The net effect of a command on the keys. No key is put twice, or both put and deleted. */
export interface NetWrites {
  readonly puts: readonly { readonly key: Key; readonly valueBytes: number }[];
  readonly deletes: readonly KeyRange[];
}

interface Amount {
  keys: number;
  bytes: number;
}

/** Returns the first limit that the writes would grow a prefix beyond, or null if they fit. */
export function exceededQuota(
  keyspace: Keyspace,
  quotas: PrefixQuotas,
  { puts, deletes }: NetWrites,
): ExceededQuota | null {
  let growth: Growth | null = null;
  const checked = new Set<PrefixQuota>();
  for (const { key } of puts) {
    for (let link = quotas.innermostOf(key); link !== null; link = link.outer) {
      if (checked.has(link.quota)) break;
      checked.add(link.quota);
      growth ??= new Growth(keyspace, puts, deletes);
      const exceeded = growth.check(link.quota);
      if (exceeded !== null) return exceeded;
    }
  }
  return null;
}

/** A prefix or key that a limit applies to, and the growth from the puts into it. */
interface Scope extends Child, Amount {
  /** The position of the first put after it. */
  readonly next: number;
  /** Both are measured when first needed. */
  used?: { readonly count: number; readonly bytes: number };
  net?: Amount;
}

/**
 * The puts of a command in key order, with running totals. The growth of a prefix then costs one
 * search, however many puts it has, and nested quotas share the scopes that they have in common.
 */
class Growth {
  readonly #keyspace: Keyspace;
  readonly #keys: readonly Key[];
  /** The growth from the puts before each position. */
  readonly #before: Amount[] = [{ keys: 0, bytes: 0 }];
  /** The last child that began at each position. */
  readonly #children: Scope[] = [];
  readonly #deletes: NetWrites["deletes"];
  #deleted: DeletedSpans | null = null;

  constructor(keyspace: Keyspace, puts: NetWrites["puts"], deletes: NetWrites["deletes"]) {
    const sorted = puts.toSorted((a, b) => compareKeys(a.key, b.key));
    this.#keyspace = keyspace;
    this.#keys = sorted.map(({ key }) => key);
    this.#deletes = deletes;
    let [keys, bytes] = [0, 0];
    for (const { key, valueBytes } of sorted) {
      const live = keyspace.get(key);
      keys += live === null ? 1 : 0;
      bytes += VERSION_BYTES + key.length + valueBytes - (live === null ? 0 : versionBytes(live));
      this.#before.push({ keys, bytes });
    }
  }

  check(quota: PrefixQuota): ExceededQuota | null {
    const { prefix, isPerChild } = quota;
    const first = lowerBound(this.#keys, prefix);
    const total = this.#scopeAt(first, { prefix, isKey: false });
    if (!isPerChild) return this.#exceeded(quota, total);
    for (let at = first; at < total.next; ) {
      const child = childOf(must(this.#keys[at], "no put at this position"), prefix.length);
      const known = this.#children[at];
      const isKnown = known?.isKey === child.isKey && known.prefix.length === child.prefix.length;
      const scope = isKnown ? known : this.#scopeAt(at, child);
      const exceeded = this.#exceeded(quota, scope);
      if (exceeded !== null) return exceeded;
      this.#children[at] = scope;
      at = scope.next;
    }
    return null;
  }

  #scopeAt(first: number, child: Child): Scope {
    const end = endOf(child);
    const next = end === null ? this.#keys.length : lowerBound(this.#keys, end);
    const from = must(this.#before[first], "no put at this position");
    const to = must(this.#before[next], "no put at this position");
    return { ...child, next, keys: to.keys - from.keys, bytes: to.bytes - from.bytes };
  }

  #exceeded(quota: PrefixQuota, scope: Scope): ExceededQuota | null {
    if (scope.keys <= 0 && scope.bytes <= 0) return null;
    const { index, bounds, liveBytes, replacedBytes } = this.#keyspace;
    const { prefix, isKey } = scope;
    if (scope.used === undefined) {
      const addedBytes = liveBytes + replacedBytes;
      const bound = isKey ? null : bounds.get(prefix, addedBytes);
      if (bound !== null && exceededUnit(quota, bound, scope) === null) return null;
      scope.used = index.liveSumsOf(prefix, endOf(scope));
      if (!isKey) bounds.set(prefix, scope.used, addedBytes);
    }
    if (exceededUnit(quota, scope.used, scope) === null) return null;
    if (scope.net === undefined) {
      scope.net = { keys: scope.keys, bytes: scope.bytes };
      this.#deleted ??= new DeletedSpans(this.#deletes);
      this.#deleted.subtract(index, { start: prefix, end: endOf(scope) }, scope.net);
    }
    const exceeded = exceededUnit(quota, scope.used, scope.net);
    return exceeded && { prefix, ...exceeded };
  }
}

function exceededUnit(
  { bytesMax, keysMax }: PrefixQuota,
  used: { readonly count: number; readonly bytes: number },
  { keys, bytes }: Amount,
): Omit<ExceededQuota, "prefix"> | null {
  if (keysMax !== null && keys > 0 && used.count + keys > keysMax) {
    return { unit: "keys", limit: keysMax };
  }
  const isOver = bytesMax !== null && bytes > 0 && used.bytes + bytes > bytesMax;
  return isOver ? { unit: "bytes", limit: bytesMax } : null;
}

/** The union of deleted ranges, in which a key counts once even if the ranges overlap. */
class DeletedSpans {
  readonly #spans: Span[] = [];
  readonly #starts: readonly Key[];

  constructor(ranges: readonly KeyRange[]) {
    const spans = this.#spans;
    for (const span of ranges.map(spanOf).sort((a, b) => compareKeys(a.start, b.start))) {
      const last = spans.at(-1);
      if (last === undefined || !isBefore(span.start, last.end)) spans.push(span);
      else if (last.end !== null && isBefore(last.end, span.end)) {
        spans[spans.length - 1] = { start: last.start, end: span.end };
      }
    }
    this.#starts = spans.map(({ start }) => start);
  }

  /** Subtracts the deleted keys within a span from its growth. */
  subtract(index: KeyIndex, { start, end }: Span, growth: Amount): void {
    for (let at = Math.max(0, lowerBound(this.#starts, start) - 1); ; at++) {
      const span = this.#spans[at];
      if (span === undefined || !isBefore(span.start, end)) return;
      const { count, bytes } = index.liveSumsOf(
        span.start > start ? span.start : start,
        span.end !== null && isBefore(span.end, end) ? span.end : end,
      );
      growth.keys -= count;
      growth.bytes -= bytes;
    }
  }
}

function isBefore(key: Key, end: Key | null): boolean {
  return end === null || key < end;
}

/** A quota and its use. For a quota on each child, the figures are those of the fullest child. */
export interface QuotaUse extends PrefixQuota, Readonly<Amount> {
  /**
   * The child that is closest to its limit. Null if the quota is not per child, or if there are no
   * children.
   */
  readonly fullest: Child | null;
  /** The used fraction of the tighter limit. It exceeds 1 if the limit was set below the usage. */
  readonly share: number;
}

/** The cost in steps of summing a prefix. */
const QUOTA_STEPS = 32;

/** Measures the quotas in slices. The index may change between them. */
export function* measureQuotas(
  index: KeyIndex,
  quotas: readonly PrefixQuota[],
): IncrementalRead<readonly QuotaUse[]> {
  const budget = new SliceBudget();
  const uses: QuotaUse[] = [];
  for (const quota of quotas) {
    const { prefix, isPerChild } = quota;
    let use: QuotaUse = { ...quota, fullest: null, keys: 0, bytes: 0, share: 0 };
    const consider = ({ keys, bytes }: Amount, fullest: Child | null) => {
      const share = Math.max(shareOf(keys, quota.keysMax), shareOf(bytes, quota.bytesMax));
      if (share > use.share) use = { ...quota, fullest, keys, bytes, share };
    };
    if (isPerChild) {
      const walk = { prefix, depth: 1, historyFrom: null, budget };
      yield* visitChildren(index, walk, (child) => consider(child, child));
    } else {
      const { count, bytes } = index.liveSumsOf(prefix, endOf({ prefix, isKey: false }));
      consider({ keys: count, bytes }, null);
    }
    uses.push(use);
    if (budget.spend(QUOTA_STEPS)) yield;
  }
  return uses;
}

/** Returns the used fraction of a limit. A limit of 0 counts as 1, to avoid dividing by zero. */
function shareOf(used: number, limit: number | null): number {
  return limit === null ? 0 : used / Math.max(1, limit);
}
