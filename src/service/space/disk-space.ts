/** Tells the leader whether a quorum has enough disk space (docs/DESIGN-NOTES.md#full-disks). */
import { isQuorum } from "../../core/raft/quorum.ts";
import type { RaftStatus } from "../../core/raft/status.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { MemberReports } from "../reports/member-reports.ts";

/** `unreached`: members that this leader does not hear may complete such a quorum. */
export type QuorumWithSpace = "reached" | "unreached" | "none";

export function quorumWithSpace(
  { configuration, term, followers }: RaftStatus,
  reports: Pick<MemberReports, "capacityOf">,
  silenceMs: number,
): QuorumWithSpace {
  const isLow = (id: NodeId): boolean | undefined => {
    const known = reports.capacityOf(id);
    return known?.term === term ? known.capacity.isDiskLow : undefined;
  };
  if (!isQuorum(configuration, (id) => isLow(id) !== true)) return "none";
  // Heartbeats still cross a congested link, on which the requests for capacities time out.
  const isHeard = (id: NodeId): boolean =>
    followers?.some((each) => each.id === id && each.lastContactMs < silenceMs) === true;
  const hasSpace = (id: NodeId): boolean => isLow(id) === false && isHeard(id);
  return isQuorum(configuration, hasSpace) ? "reached" : "unreached";
}
