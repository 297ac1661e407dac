/**
 * Raises the cluster's command format to the newest that all members can read. This is the last
 * step of a rolling upgrade: after it, an older release can no longer apply the log.
 */
import type { RaftNode } from "../../core/driver/node.ts";
import { encodeCommand } from "../../core/kv/commands/command.ts";
import { type ClusterIds, FORMAT, FORMAT_3, FORMAT_4 } from "../../core/kv/format.ts";
import type { KvStore } from "../../core/kv/store.ts";
import { membersOf } from "../../core/raft/membership.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { MemberCapacity } from "./quota-manager.ts";
import { timeCommand } from "./wall-clock.ts";

export interface FormatUpgradeDeps {
  readonly node: Pick<RaftNode<unknown>, "submit" | "currentMembers">;
  readonly store: Pick<KvStore, "format" | "commands">;
  /** The newest format that a member reported it can read; null if it has never responded. */
  readonly formatOf: (id: NodeId) => number | null;
  /** The ids to store with the first command, if this node leads a new cluster. */
  readonly clusterIds?: ClusterIds;
  /** Returns the wall-clock time in Unix milliseconds. */
  readonly wallClock?: () => number;
}

export class FormatUpgrade {
  readonly #deps: FormatUpgradeDeps;

  constructor(deps: FormatUpgradeDeps) {
    this.#deps = deps;
  }

  /**
   * Called by the first leader of a new or restored cluster. Raises the format immediately, because
   * clients may need it. Members are assumed to run this version unless known to be older.
   * Returns the format that applies to the next command in the log.
   */
  begin(): number {
    const { store, formatOf, clusterIds } = this.#deps;
    // Keep the id of a restored cluster, which clients may have seen already.
    const newIds = store.commands > 0 ? undefined : clusterIds;
    return this.#raiseFormat((id) => formatOf(id) ?? FORMAT, newIds);
  }

  /** Called by the leader in each round of the divergence check, with all members' responses. */
  update(responses: readonly MemberCapacity[]): void {
    // Require a response from every member in this round. An unreachable member may return with an
    // older version, and a new member has not been asked yet.
    const hasResponded = (id: NodeId) =>
      responses.some((each) => each.id === id && each.capacity !== null);
    this.#raiseFormat((id) => (hasResponded(id) ? (this.#deps.formatOf(id) ?? 1) : 1));
  }

  #raiseFormat(formatOf: (id: NodeId) => number, clusterIds?: ClusterIds): number {
    const { node, store, wallClock } = this.#deps;
    if (store.format >= FORMAT) return store.format;
    const formats = membersOf(node.currentMembers().configuration).map(formatOf);
    const format = Math.min(FORMAT, ...formats);
    const hasIds = clusterIds !== undefined && format >= FORMAT_3;
    if (format <= store.format) return store.format;
    const command = encodeCommand({ type: "format", format, ...(hasIds && { clusterIds }) });
    // Logs the wall clock together with the format, so that the current revision gets a time too.
    const beginsTimes = store.format < FORMAT_4 && format >= FORMAT_4;
    const time = wallClock !== undefined && beginsTimes ? [timeCommand(wallClock())] : [];
    node.submit([command, ...time], () => {});
    return format;
  }
}
