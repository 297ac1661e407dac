/** Checks the net growth of a command against the prefix quotas, and measures how full they are. */
import type { Key } from "./mvcc/key.ts";
import type { KeyIndex } from "./mvcc/key-index.ts";
import type { Keyspace } from "./mvcc/keyspace.ts";
import { type KeyRange, type Span, spanOf } from "./mvcc/query.ts";
import { type IncrementalRead, SliceBudget } from "./mvcc/range.ts";
import { compareKeys } from "./mvcc/tree.ts";
import { lowerBound } from "./mvcc/tree-node.ts";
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
  const { index, bounds } = keyspace;
  const addedBytes = keyspace.liveBytes + keyspace.replacedBytes;
  let deleted: DeletedSpans | null = null;
  for (const [quota, scopes] of growthOf(keyspace, quotas, puts)) {
    for (const growth of scopes.values()) {
      const { scope } = growth;
      if (growth.keys <= 0 && growth.bytes <= 0) continue;
      const bound = scope.isKey ? null : bounds.get(scope.prefix, addedBytes);
      if (bound !== null && exceededUnit(quota, bound, growth) === null) continue;
      const span = { start: scope.prefix, end: endOf(scope) };
      const used = index.liveSumsOf(span.start, span.end);
      if (!scope.isKey) bounds.set(scope.prefix, used, addedBytes);
      if (exceededUnit(quota, used, growth) === null) continue;
      deleted ??= new DeletedSpans(deletes);
      deleted.subtract(index, span, growth);
      const exceeded = exceededUnit(quota, used, growth);
      if (exceeded !== null) return { prefix: scope.prefix, ...exceeded };
    }
  }
  return null;
}

type Growth = Amount & { readonly scope: Child };

/** The growth from the puts alone, by quota and by the prefix that its limits apply to. */
function growthOf(keyspace: Keyspace, quotas: PrefixQuotas, puts: NetWrites["puts"]) {
  const all = new Map<PrefixQuota, Map<Key, Growth>>();
  for (const { key, valueBytes } of puts) {
    const live = keyspace.get(key);
    const bytes =
      VERSION_BYTES + key.length + valueBytes - (live === null ? 0 : versionBytes(live));
    if (bytes === 0) continue;
    for (let link = quotas.innermostOf(key); link !== null; link = link.outer) {
      const { quota } = link;
      const { prefix, isPerChild } = quota;
      const scope = isPerChild ? childOf(key, prefix.length) : { prefix, isKey: false };
      const scopes = all.get(quota) ?? new Map<Key, Growth>();
      const growth = scopes.get(scope.prefix) ?? { scope, keys: 0, bytes: 0 };
      growth.keys += live === null ? 1 : 0;
      growth.bytes += bytes;
      all.set(quota, scopes.set(scope.prefix, growth));
    }
  }
  return all;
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
