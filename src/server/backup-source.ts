/** Connects the backup schedule to a node. */
import { type BackupSource, backupPriorityOf } from "../backup/schedule.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { NodeComponents } from "./components.ts";
import { publicClusterId } from "./members/cluster-id.ts";

export function backupSourceOf(parts: NodeComponents): BackupSource {
  const { self, leaders, opened, peers, service } = parts;
  const isRunning = (id: NodeId): boolean =>
    id === self.id || peers.get(id)?.isResponding !== false;
  return {
    backups: service.backups,
    core: opened.raft.core,
    node: opened.node,
    store: parts.store,
    voters: () => opened.node.currentMembers().configuration.voters.length,
    rank() {
      const { voters } = opened.node.currentMembers().configuration;
      return backupPriorityOf(self.id, leaders.leader, voters.filter(isRunning));
    },
    clusterId: () => publicClusterId(parts),
  };
}
