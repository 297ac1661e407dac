/** Connects the backups and the log archive to a node. */
import type { Origin } from "../backup/layout/archive-format.ts";
import { type BackupSettings, backupRankOf, tickMsOf } from "../backup/writing/archive-steps.ts";
import { Archiver } from "../backup/writing/archiver.ts";
import type { BackupSource } from "../backup/writing/archiver-deps.ts";
import type { BackupTarget } from "../backup/targets/target.ts";
import { nodeClock } from "../lib/clock.nodejs.ts";
import type { NodeReport } from "../net/peer/wire/report-codec.ts";
import { nextSlice } from "../net/request/slices.ts";
import { backupRetentions } from "../service/backup-retention.ts";
import type { Context } from "./context.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { Config } from "./config/config.ts";
import { memoryLimits } from "./config/memory.ts";
import { reportedLocation } from "./config/shared-settings.ts";
import { durationMs } from "./config/values.ts";
import type { NodeComponents } from "./components.ts";
import { readOrigin } from "./bootstrap/origin-file.ts";
import { publicClusterId } from "./members/cluster-id.ts";

export function startBackups(
  parts: NodeComponents,
  target: BackupTarget,
  { config, log, jobs, requests }: Context,
): void {
  const settings = backupSettingsOf(config);
  const job = jobs.every("the backups", tickMsOf(settings), () => archiver.tick());
  const archiver: Archiver = new Archiver({
    source: backupSourceOf(parts, config),
    target,
    settings,
    clock: nodeClock,
    wallClock: () => Date.now(),
    log,
    pause: () => nextSlice(requests.scheduler, "the log archive"),
    tickNow: job.run,
    signal: jobs.signal,
  });
  parts.service.backups.scheduled = archiver;
  archiver.follow();
}

function backupSourceOf(parts: NodeComponents, config: Config): BackupSource {
  const { self, leaders, opened, peers, service } = parts;
  const isRunning = (id: NodeId): boolean =>
    id === self.id || peers.get(id)?.isResponding !== false;
  const origin = readOrigin(parts.disk);
  const location = reportedLocation(config);
  const peerIds = (): NodeId[] => peers.members.map(({ id }) => id);
  async function reportsOf(ids: readonly NodeId[]): Promise<NodeReport[]> {
    const replies = await Promise.all(
      ids.map((id) => service.reports.fetch(id, service.timeouts.peerMs)),
    );
    return replies.filter((reply) => reply !== null);
  }
  return {
    id: self.id,
    backups: service.backups,
    core: opened.raft.core,
    node: opened.node,
    store: parts.store,
    disk: parts.disk,
    wal: opened.wal,
    peerMs: service.timeouts.peerMs,
    voters: () => opened.node.currentMembers().configuration.voters.length,
    rank() {
      const { voters } = opened.node.currentMembers().configuration;
      return backupRankOf(self.id, leaders.leader, voters.filter(isRunning));
    },
    async mayPeerContinue(index) {
      const reports = await reportsOf(peerIds());
      return reports.some(({ archivesFrom }) => archivesFrom !== null && archivesFrom <= index);
    },
    async peerClaims() {
      const reports = await reportsOf(peerIds().filter(isRunning));
      return reports.flatMap(({ uploadClaim }) => uploadClaim ?? []);
    },
    async peerArchivedIndexes() {
      const reports = await reportsOf(peerIds());
      return reports.flatMap(({ archivedIndex }) => archivedIndex ?? []);
    },
    async fetchReports() {
      await reportsOf(peerIds().filter(isRunning));
    },
    isEncryptedByPeer: () =>
      peerIds().some((id) => service.memberSettings.of(id)?.encryptsTo === location),
    memberRetentions() {
      const members = service.memberSettings.ofAllMembers();
      return members && backupRetentions(members);
    },
    clusterId: () => publicClusterId(parts),
    origin: () => withPublicId(origin, parts),
    isQuarantined: () => service.consistencyCheck.isCorrupt,
    isCatchingUp: () => service.isCatchingUp,
    isConfirmed: (commands) =>
      peers.members.length === 0 || (service.consistencyCheck.agreed ?? 0) >= commands,
    divergences: () => service.consistencyCheck.divergences,
  };
}

/** A recovery knows only the founding id of the old cluster. */
function withPublicId(origin: Origin | null, { store }: NodeComponents): Origin | null {
  if (origin === null || store.commands === 0) return null;
  const ids = store.clusterIds;
  return ids?.founding === origin.cluster ? { ...origin, cluster: ids.drawn } : origin;
}

function backupSettingsOf(config: Config): BackupSettings {
  return {
    backupMs: durationMs(config.backupEvery),
    partMs: durationMs(config.backupLogEvery),
    keep: config.backupKeep,
    ignored: config.ignoreBackups,
    queueBytesMax: memoryLimits(config).backup,
  };
}
