/** Warns the operator when the cluster runs out of space. */
import type { KvStore } from "../../core/kv/store.ts";

export type QuotaUsage = Pick<KvStore, "usedBytes" | "quota">;

/** The warning begins when this share of the quota is used. */
export const QUOTA_WARNING_RATIO = 0.8;

/** Whether nearly all of the quota for keys and leases is used. */
export function isQuotaNearlyFull({ usedBytes, quota }: QuotaUsage): boolean {
  return usedBytes >= quota.bytes * QUOTA_WARNING_RATIO;
}

/** A one-line warning that names the shortage and its remedy; null if there is enough space. */
export function spaceWarning(usage: QuotaUsage): string | null {
  const { usedBytes, quota } = usage;
  const remedy = quota.keepsHistory ? "delete keys and compact the history" : "delete keys";
  if (quota.isDiskLow) {
    return (
      `the disk of a member is nearly full, and writes that need more are refused: ${remedy}, ` +
      "or free space on that disk (quorate top names its node)"
    );
  }
  if (!isQuotaNearlyFull(usage)) return null;
  const percent = Math.floor((100 * usedBytes) / quota.bytes);
  return (
    `${percent} % of the quota of ${quota.bytes} bytes is used, and writes that need more than ` +
    `the rest are refused: ${remedy}, or raise --quota-bytes and the memory or disk of the ` +
    "members with this quota (quorate top names them)"
  );
}
