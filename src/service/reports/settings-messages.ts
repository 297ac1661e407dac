/** The messages about members that differ in a setting. */
import type { NodeId } from "../../core/raft/types.ts";
import type { SharedSettings } from "../../net/peer/wire/report-codec.ts";

export interface SmallMember {
  readonly id: NodeId;
  readonly quota: SharedSettings["quota"];
}

/** Names the members whose quota limits the cluster, their settings, and the remedies. */
export function smallQuotaMessage(members: readonly SmallMember[]): string {
  const causes = members.map(
    ({ id, quota }) =>
      `${id} has a smaller quota than other members (${quota.bytes} bytes, ${quota.source})`,
  );
  return (
    `${causes.join(", and ")}. Raise that quota, remove that member, or free what quorate du ` +
    "shows (quorate compact REVISION frees the history)"
  );
}

/** One warning for each setting for retention in which the members differ. */
export function retentionWarnings(members: ReadonlyMap<NodeId, SharedSettings>): string[] {
  const flags = new Set([...members.values()].flatMap(({ retention }) => Object.keys(retention)));
  return [...flags].flatMap((flag) => {
    const values = [...members].flatMap(([id, { retention }]) => {
      const value = retention[flag];
      return value === undefined ? [] : [{ id, value }];
    });
    if (new Set(values.map(({ value }) => value)).size === 1) return [];
    const list = values.map(({ id, value }) => `${id}: ${value}`).join(", ");
    return `the members differ in ${flag} (${list}): give all members the same value`;
  });
}
