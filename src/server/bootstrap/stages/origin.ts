/** Tells a founder without data whether it is a member of this node's cluster. */
import { isRecovering } from "../../../core/raft/recovering.ts";
import { peerUrlsOf } from "../../../core/raft/change.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import type { OriginReply } from "../../../net/peer/wire/call-schemas.ts";
import type { Sender } from "../../../net/peer/wire/identity.ts";
import { clusterIdOf, saltWithClusterToken } from "../cluster-ids.ts";
import type { NodeComponents } from "../../components.ts";
import type { Config } from "../../config/config.ts";

/**
 * `founding` is the id that follows from the caller's --initial-cluster and token. If this cluster
 * has another id, the caller must have a member's peer URL, this node's token, and a list that is
 * this node's own or names the current members.
 */
export function originReply(
  { self, peerRegistry, opened }: NodeComponents,
  config: Config,
  { sender, founding }: { readonly sender: Sender; readonly founding: string },
): OriginReply {
  const { members } = opened.node.currentMembers().configuration;
  const member = members.find((each) => peerUrlsOf(each).includes(sender.peerUrl));
  const current = new Map(members.map(({ id, peerUrl }) => [id, peerUrl]));
  const fits = (list: ReadonlyMap<NodeId, string> | null) =>
    list !== null && clusterIdOf(list, saltWithClusterToken(config)) === founding;
  const belongs = member !== undefined && [config.initialCluster, current].some(fits);
  if (founding !== self.cluster && !belongs) return { type: "foreign" };
  const known = peerRegistry.incarnationOf(member?.id ?? sender.from) ?? sender.incarnation;
  // A recovering node has forgotten which nodes have run.
  const isCallerNew = known === sender.incarnation && member?.epoch === 0 && !isRecovering(self);
  return { type: "member", cluster: self.cluster, isCallerNew };
}
