/**
 * Raises the cluster's command format to the newest that all members can read. This is the last
 * step of a rolling upgrade: after it, an older release can no longer apply the log.
 */
import type { BeforeProposal } from "../../core/driver/node-deps.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { encodeCommand } from "../../core/kv/commands/command.ts";
import { BASE_FORMAT, type ClusterIds, FORMAT, formatOf } from "../../core/kv/format.ts";
import type { KvStore } from "../../core/kv/store.ts";
import { membersOf } from "../../core/raft/membership.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { MemberCapacity } from "../reports/member-reports.ts";

export interface FormatUpgradeDeps {
  readonly node: Pick<RaftNode<unknown>, "submit" | "currentMembers">;
  readonly store: Pick<KvStore, "format">;
  /** The newest format that a member reported it can read; null if it has never responded. */
  readonly formatOf: (id: NodeId) => number | null;
}

/**
 * Returns the function that a node calls before each proposal. It makes the raise to `BASE_FORMAT`
 * the first command of a leader, so that no other code has to support an older format. The first
 * command of a new cluster also stores `clusterIds`.
 */
export function baseFormatRaiser(
  store: Pick<KvStore, "format" | "commands">,
  clusterIds?: ClusterIds,
): BeforeProposal {
  let raisedInTerm = -1;
  return (raft, now) => {
    const { role, term, log } = raft.core;
    if (store.format >= BASE_FORMAT || role.kind !== "leader" || raisedInTerm === term) return;
    // A leader that has just restarted may not have applied the raise in its log yet.
    if (!log.hasUnappliedCommand((command) => formatOf(command) >= BASE_FORMAT)) {
      // An older cluster keeps its id, which clients may have seen already.
      const isNew = store.commands === 0 && !log.hasUnappliedCommand(() => true);
      const ids = isNew && clusterIds !== undefined && { clusterIds };
      const command = encodeCommand({ type: "format", format: BASE_FORMAT, ...ids });
      // The proposal that follows may be urgent, and must not enter the log without this one.
      if (typeof raft.propose([command], now, true) === "string") return;
    }
    raisedInTerm = term;
  };
}

/** Called by the leader in each round of the divergence check, with all members' responses. */
export function raiseFormat(deps: FormatUpgradeDeps, responses: readonly MemberCapacity[]): void {
  const { node, store } = deps;
  if (store.format >= FORMAT) return;
  // Require a response from every member in this round. An unreachable member may return with the
  // previous release, and a new member has not been asked yet.
  const hasResponded = (id: NodeId): boolean =>
    responses.some((each) => each.id === id && each.capacity !== null);
  const formats = membersOf(node.currentMembers().configuration).map(
    (id) => (hasResponded(id) ? deps.formatOf(id) : null) ?? BASE_FORMAT,
  );
  const format = Math.min(FORMAT, ...formats);
  if (format > store.format) node.submit([encodeCommand({ type: "format", format })], () => {});
}
