/** The note of `quorate du` on what fills the quota, including data that belongs to no prefix. */
import type { Caller } from "../../client/transport/caller.ts";
import { describeParts, type UsedParts } from "../../core/kv/used-parts.ts";
import { QUOTA_WARNING_RATIO } from "../../service/space/space-warning.ts";
import { warn } from "../session.ts";
import { formatSize } from "../output/units.ts";

/** The field `space` of a node's status. */
export interface UsedSpace {
  readonly used: number;
  readonly quota: number | null;
  readonly used_by: UsedParts;
}

const STATUS = { kind: "read", method: "GET", path: "/v1/status" } as const;

/** Null if the node does not tell. The prefixes are already printed, so that is no failure. */
export async function spaceOfCluster(caller: Caller): Promise<UsedSpace | null> {
  const status = await caller.call<{ readonly space: UsedSpace }>(STATUS).catch(() => null);
  return status?.space ?? null;
}

/** Prints the note for an overview of all keys, and whenever the quota is nearly full. */
export function explainSpace(space: UsedSpace | null, isOverview: boolean): void {
  if (space === null || space.used === 0) return;
  const { used, quota, used_by: parts } = space;
  const isNearlyFull = quota !== null && used >= quota * QUOTA_WARNING_RATIO;
  if (!isOverview && !isNearlyFull) return;
  const ofQuota = quota === null ? "" : ` of its quota of ${formatSize(quota)}`;
  warn(`the cluster uses ${formatSize(used)}${ofQuota}: ${describeParts(parts, formatSize)}`);
}
