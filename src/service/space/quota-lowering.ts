/**
 * Keeps one member's small capacity from trimming the history of all members.
 *
 * `apply` trims the history to the quota. If the data and the history do not fit into the smallest
 * capacity, the leader therefore *holds* the quota at their size, and lets the history count
 * against it. Every member then refuses growth, and trims only as a last resort. A held quota
 * never rises with the usage, so that the last resort still bounds the memory.
 *
 * A quota that the cluster has already had with that member is no new setting. Going back to it,
 * as after the member's absence, trims only what the cluster would have trimmed all along.
 *
 * Only the leader's memory has that earlier quota. A new leader treats it as a new setting.
 */
import type { Quota } from "../../core/kv/commands/command.ts";
import type { KvStore } from "../../core/kv/store.ts";

export type LoweredStore = Pick<KvStore, "quota" | "format" | "effectOf">;

export interface Lowering {
  /** The quota for the member with the smallest capacity. */
  readonly wanted: Quota;
  /** The largest capacity of a member. All members agree to a quota of this size. */
  readonly largestBytes: number;
  /** The last quota that the cluster had with the smallest member; null if it is not known. */
  readonly accustomed: Quota | null;
  /** The size of the writes in the log that will be applied before a new quota. */
  readonly pendingBytes: number;
}

export interface QuotaStep {
  readonly quota: Quota;
  readonly isHeld: boolean;
}

/** Equal machines report slightly different sizes of memory, which must not stop any writes. */
const SIMILAR_SHARE = 15 / 16;

export function isMuchSmaller(bytes: number, largestBytes: number): boolean {
  return bytes < largestBytes * SIMILAR_SHARE;
}

/** The quota that comes closest to the wanted one, and trims only what all members would trim. */
export function nextQuota(store: LoweredStore, lowering: Lowering): QuotaStep {
  const { wanted, largestBytes, pendingBytes } = lowering;
  const { quota } = store;
  const reached = { quota: wanted, isHeld: false };
  if (wanted.bytes >= largestBytes || !isStricter(wanted, quota)) return reached;
  const trims = (tried: Quota): boolean => store.effectOf(tried).trimsHistory;
  const accustomedBytes = accustomedBytesOf(store, lowering);
  if (accustomedBytes !== null) {
    const bytes = Math.max(wanted.bytes, Math.min(accustomedBytes, largestBytes));
    return trims(wanted) ? { quota: { ...wanted, bytes }, isHeld: false } : reached;
  }
  const sizeUnder = (tried: Quota): number =>
    store.effectOf({ ...tried, keepsHistory: true }).usedBytes + pendingBytes;
  const mayHold = isMuchSmaller(wanted.bytes, largestBytes);
  if (!trims(wanted) && (!mayHold || sizeUnder(wanted) <= wanted.bytes)) return reached;

  const agreed: Quota = {
    ...wanted,
    bytes: Math.max(wanted.bytes, Math.min(quota.bytes, largestBytes)),
    ...(quota.keepsHistory && { keepsHistory: true }),
    ...(quota.countsLikeEtcd && { countsLikeEtcd: true }),
  };
  const bytes = Math.max(wanted.bytes, Math.min(agreed.bytes, sizeUnder(agreed)));
  const held: Quota = { ...agreed, bytes, keepsHistory: true };
  // The history first shrinks to what all members allow, because the last resort would leave less.
  const isHeld = mayHold && !trims(held) && !(agreed.bytes < quota.bytes && trims(agreed));
  return { quota: isHeld ? held : agreed, isHeld };
}

/** The size of the accustomed quota, if it is about the wanted one and lets writes continue. */
function accustomedBytesOf(store: LoweredStore, { wanted, accustomed }: Lowering): number | null {
  // Such a quota may have been held. If not, a history that does not fit stops writes anyway.
  if (accustomed === null || accustomed.keepsHistory === true) return null;
  const { bytes } = accustomed;
  if (isMuchSmaller(wanted.bytes, bytes) || isStricter({ ...wanted, bytes }, accustomed))
    return null;
  const { usedBytes } = store.effectOf(wanted);
  return usedBytes <= Math.max(wanted.bytes, bytes) ? bytes : null;
}

/** Whether `next` may trim history that `current` keeps. */
function isStricter(next: Quota, current: Quota): boolean {
  const dropsFlag = (flag: "keepsHistory" | "countsLikeEtcd"): boolean =>
    current[flag] === true && next[flag] !== true;
  return next.bytes < current.bytes || dropsFlag("keepsHistory") || dropsFlag("countsLikeEtcd");
}
