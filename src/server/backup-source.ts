/** Connects the backup schedule to a node. */
import { type BackupSettings, type BackupSource, backupPriorityOf } from "../backup/schedule.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { Config } from "./config/config.ts";
import { memoryAllowances } from "./config/memory.ts";
import { durationMs } from "./config/values.ts";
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

export function backupSettingsOf(config: Config): BackupSettings {
  return {
    backupMs: durationMs(config.backupEvery),
    partMs: durationMs(config.backupLogEvery),
    keep: config.backupKeep,
    queueBytesMax: memoryAllowances().backup,
  };
}
