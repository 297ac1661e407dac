/** Warns the operator when the cluster runs out of space. */
import type { KvStore } from "../../core/kv/store.ts";
import { describeParts, largestPart, type UsedParts } from "../../core/kv/used-parts.ts";

export type QuotaUsage = Pick<KvStore, "usedBytes" | "quota">;

/** The warning begins when this share of the quota is used. */
export const QUOTA_WARNING_RATIO = 0.8;

/** Whether nearly all of the quota is used. */
export function isQuotaNearlyFull({ usedBytes, quota }: QuotaUsage): boolean {
  return usedBytes >= quota.bytes * QUOTA_WARNING_RATIO;
}

/** A one-line warning that names the shortage and its remedy; null if there is enough space. */
export function spaceWarning(usage: QuotaUsage & Pick<KvStore, "usedParts">): string | null {
  const { usedBytes, quota } = usage;
  if (!quota.isDiskLow && !isQuotaNearlyFull(usage)) return null;
  const { usedParts } = usage;
  const remedy = remedyFor(largestPart(usedParts), quota.keepsHistory === true);
  if (quota.isDiskLow) {
    return (
      `the disk of a member is nearly full, and writes that need more are refused: ${remedy}, ` +
      "or free space on that disk (quorate top names its node)"
    );
  }
  const percent = Math.floor((100 * usedBytes) / quota.bytes);
  const parts = describeParts(usedParts, (bytes) => `${bytes} bytes`);
  return (
    `${percent} % of the quota of ${quota.bytes} bytes is used (${parts}), and writes that need ` +
    `more than the rest are refused: ${remedy}, or raise --quota-bytes and the memory or disk of ` +
    "the members with this quota (quorate top names them)"
  );
}

function remedyFor(part: keyof UsedParts, keepsHistory: boolean): string {
  switch (part) {
    case "keys":
      return keepsHistory ? "delete keys and compact the history" : "delete keys";
    case "history":
      return "compact the history (quorate compact)";
    case "leases":
      return "revoke leases or delete keys with a TTL (quorate lease list shows both)";
    case "users":
      return "delete users, roles or tokens";
  }
}
