/**
 * Distinguishes the holder of a lock from a waiter that is only first in the queue.
 *
 * A waiter claims the lock by putting its key again once that key is the oldest. So the oldest key
 * belongs to a holder if it was already the oldest at its last put. A dead waiter never claims.
 *
 * Nodes find that put in the history, so they report a dead waiter as the holder only after a
 * compaction.
 */
import type { Key } from "../../core/kv/mvcc/key.ts";
import { prefixRange } from "../../core/kv/mvcc/query.ts";
import { SLICE_STEPS } from "../../core/kv/mvcc/range.ts";
import type { KeyValue } from "../../core/kv/mvcc/version.ts";
import type { KvStore } from "../../core/kv/store.ts";

export type HolderStore = Pick<KvStore, "revision" | "compactRevision" | "readQuery">;

export interface HolderResult {
  /** Null if the queue is empty, or its first waiter has not claimed the lock. */
  readonly holder: KeyValue | null;
  /** The approximate number of keys read, in whole slices. */
  readonly keysRead: number;
}

/** The read blocks the event loop for about a millisecond per slice, so it is capped. */
const SLICES_MAX = 4;
/** The estimated cost of a read that ends within its first slice. */
const KEYS_PER_READ = 5;

/**
 * Finds the holder of a lock, given its oldest key. If the history is compacted or too long to
 * scan, that key counts as the holder.
 */
export function findHolder(store: HolderStore, prefix: Key, oldest: KeyValue | null): HolderResult {
  // A key without a lease is not a lock request, but blocks the lock until it is deleted.
  if (oldest?.lease === undefined) return { holder: oldest, keysRead: 0 };
  const revision = Math.max(oldest.modRevision, store.compactRevision);
  if (revision === store.revision) return { holder: oldest, keysRead: 0 };
  const { key, slices } = oldestKeyAt(store, prefix, revision);
  const isClaimed = slices === SLICES_MAX || key === oldest.key;
  return { holder: isClaimed ? oldest : null, keysRead: slices * SLICE_STEPS };
}

/**
 * Finds the revision at which the holder's key became the oldest. That is later than its create
 * revision if it had to wait. Null if the history is compacted or too long to scan.
 */
export function findHeldSince(
  store: HolderStore,
  prefix: Key,
  holder: KeyValue,
): { readonly revision: number | null; readonly keysRead: number } {
  const first = Math.max(holder.createRevision, store.compactRevision);
  let [low, high, reads, allSlices] = [first, holder.modRevision, 0, 0];
  // Most holders never waited, so the binary search tries the first revision first.
  for (let at = low; low < high && allSlices < SLICES_MAX; at = Math.floor((low + high) / 2)) {
    const { key, slices } = oldestKeyAt(store, prefix, at);
    if (key === holder.key) high = at;
    else low = at + 1;
    reads += 1;
    allSlices += slices;
  }
  const isCompacted = low === first && first > holder.createRevision;
  const revision = isCompacted || allSlices >= SLICES_MAX ? null : low;
  return { revision, keysRead: reads * KEYS_PER_READ + allSlices * SLICE_STEPS };
}

/**
 * Finds the oldest key of a queue at a revision. `slices` counts the whole slices that were read.
 * If it reaches SLICES_MAX, the read was abandoned without a result.
 */
function oldestKeyAt(store: HolderStore, prefix: Key, revision: number) {
  const order = { by: "createRevision", isReverse: false } as const;
  const query = { ...prefixRange(prefix), order, limit: 1, keysOnly: true, countOnly: false };
  const read = store.readQuery(query, revision, Number.POSITIVE_INFINITY);
  for (let slices = 0; slices < SLICES_MAX; slices++) {
    const step = read.next();
    if (step.done === true) return { key: step.value?.versions[0]?.key, slices };
  }
  read.return(null);
  return { key: undefined, slices: SLICES_MAX };
}
