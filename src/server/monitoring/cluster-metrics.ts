/** The metrics of an open node: consensus, data, disk, peers and watches. */
import { NO_QUOTA } from "../../core/kv/state.ts";
import { counter, gauge, histogram, type MetricTable, type Sample } from "./registry.ts";
import type { FollowerStatus } from "../../core/raft/status.ts";
import type { PeerStats } from "../../net/peer/sending/http-transport.ts";
import type { NodeComponents } from "../components.ts";

/** As in etcd. */
const SLOW_READ_MS = 500;

export const CLUSTER_METRICS: MetricTable<NodeComponents & { readonly hasBackups: boolean }> = {
  etcd_server_has_leader: gauge("Whether a leader is known.", ({ leaders }) =>
    Number(leaders.leader !== null),
  ),
  etcd_server_is_leader: gauge("Whether this node is the leader.", ({ leaders }) =>
    Number(leaders.now.role === "leader"),
  ),
  etcd_server_is_learner: gauge("Whether this node is a learner.", ({ service, self }) =>
    Number(service.raftStatus().configuration.learners.includes(self.id)),
  ),
  etcd_server_leader_changes_seen_total: counter(
    "The number of leader changes seen.",
    ({ leaders }) => leaders.changesSeen,
  ),
  quorate_leader_handovers_total: counter(
    "The number of leadership handovers that this node has started, by cause: " +
      "slow_link, low_disk, lagging_disk or no_space_in_reach.",
    ({ service }) =>
      Object.entries(service.placement.handovers).map(([cause, value]) => ({
        labels: { cause: cause.replaceAll(" ", "_") },
        value,
      })),
  ),
  etcd_server_heartbeat_send_failures_total: counter(
    "The number of times that this node, as leader, missed a heartbeat.",
    ({ service }) => service.raftStatus().missedHeartbeats,
  ),
  etcd_server_proposals_committed_total: counter(
    "The number of committed log entries.",
    ({ service }) => service.raftStatus().committed,
  ),
  etcd_server_proposals_applied_total: counter(
    "The number of applied log entries.",
    ({ service }) => service.raftStatus().applied,
  ),
  quorate_recovering: gauge(
    "Whether this node is recovering lost data and does not vote.",
    ({ service }) => Number(service.raftStatus().isRecovering),
  ),
  quorate_voters: gauge(
    "The number of voters.",
    ({ service }) => service.raftStatus().configuration.voters.length,
  ),
  etcd_server_proposals_pending: gauge(
    "The number of writes in progress.",
    ({ service }) => service.load.writesInFlight,
  ),
  etcd_server_proposals_failed_total: counter(
    "The number of writes that failed or have an unknown outcome.",
    ({ service }) => service.load.failedWrites,
  ),
  quorate_write_duration_seconds: histogram(
    "The time until a write is applied on this node.",
    ({ service }) => service.load.writes,
  ),
  quorate_read_wait_seconds: histogram(
    "The time that reads wait for this node to be up to date.",
    ({ service }) => service.load.reads,
  ),
  etcd_server_slow_read_indexes_total: counter(
    "The number of reads that waited over 0.5 seconds for this node to be up to date.",
    ({ service }) => service.load.reads.countOver(SLOW_READ_MS),
  ),
  etcd_mvcc_range_total: counter(
    "The number of reads that this node has served, or applied in transactions.",
    ({ service, store }) => service.load.reads.count + store.operations.get,
  ),
  etcd_mvcc_put_total: counter(
    "The number of puts that this node has applied.",
    ({ store: { operations } }) => operations.put + operations.increment,
  ),
  etcd_mvcc_delete_total: counter(
    "The number of deletes that this node has applied.",
    ({ store }) => store.operations.delete,
  ),
  etcd_mvcc_txn_total: counter(
    "The number of transactions that this node has applied.",
    ({ store }) => store.operations.txn,
  ),
  etcd_mvcc_db_total_size_in_bytes: gauge(
    "The used part of the quota.",
    ({ store }) => store.usedBytes,
  ),
  // Equal to the total size: Quorate has no fragmentation, and a lower value would trigger etcd's
  // alert.
  etcd_mvcc_db_total_size_in_use_in_bytes: gauge(
    "Equal to the total size.",
    ({ store }) => store.usedBytes,
  ),
  quorate_key_bytes: gauge("The size of current keys and values.", ({ store }) => store.liveBytes),
  etcd_server_quota_backend_bytes: gauge("The storage quota.", ({ store }) =>
    store.quota === NO_QUOTA ? null : store.quota.bytes,
  ),
  etcd_debugging_mvcc_keys_total: gauge("The number of keys.", ({ store }) => store.liveKeys),
  etcd_debugging_mvcc_current_revision: gauge(
    "The current revision of the store.",
    ({ store }) => store.revision,
  ),
  etcd_debugging_mvcc_compact_revision: gauge(
    "The oldest revision that can be read.",
    ({ store }) => store.compactRevision,
  ),
  quorate_history_bytes: gauge(
    "The size of old versions of keys.",
    ({ store }) => store.historyBytes,
  ),
  quorate_prefix_quota_used_ratio: gauge(
    "The used share of the fullest prefix quota.",
    ({ service }) => service.space.fullestQuotaShare(),
  ),
  quorate_leases: gauge("The number of leases.", ({ store }) => store.leases.size),
  quorate_audit_lost_lines_total: counter(
    "The number of audit records that could not be written.",
    ({ service }) => service.audit?.lostLines ?? null,
  ),
  quorate_backup_last_success_timestamp_seconds: gauge(
    "The time of the newest scheduled backup, or 0.",
    ({ service, hasBackups }) =>
      hasBackups ? (service.backups.scheduled?.last?.at ?? 0) / 1_000 : null,
  ),
  quorate_backup_log_lag_seconds: gauge(
    "The age of the oldest write that the log archive cannot restore, or 0.",
    ({ service }) => {
      const lagMs = service.backups.scheduled?.lagMs ?? null;
      return lagMs === null ? null : lagMs / 1_000;
    },
  ),
  quorate_disk_free_bytes: gauge(
    "The disk space still available to this node.",
    ({ opened }) => opened.headroom.space.free,
  ),
  quorate_disk_size_bytes: gauge(
    "The total disk space that this node may use.",
    ({ opened }) => opened.headroom.space.total,
  ),
  quorate_disk_needed_bytes: gauge(
    "The free disk space below which this node counts as nearly full.",
    ({ opened }) => opened.headroom.needed,
  ),
  quorate_disk_used_bytes: gauge(
    "The size of the log and the newest snapshot.",
    ({ opened }) => opened.headroom.usedBytes,
  ),
  quorate_disk_damages_total: counter(
    "The number of times that a damaged file was found.",
    ({ service }) => service.scrubStatus().damages,
  ),
  etcd_network_active_peers: gauge(
    "Whether a peer is connected. The leader reports all peers, and a follower only the leader.",
    ({ transport, peers, self, leaders: { leader } }) =>
      memberStats({ transport, peers })
        .filter(([id]) => leader === self.id || leader === id)
        .map(([Remote, { isConnected }]) => ({
          labels: { Local: self.id, Remote },
          value: Number(isConnected),
        })),
  ),
  etcd_network_peer_sent_bytes_total: counter(
    "The bytes of Raft messages sent to a peer.",
    perPeer(({ bytes }) => bytes),
  ),
  etcd_network_peer_sent_failures_total: counter(
    "The number of failed sends to a peer.",
    perPeer(({ failures }) => failures),
  ),
  etcd_network_peer_round_trip_time_seconds: histogram("The round-trip time to a peer.", (parts) =>
    memberStats(parts).map(([To, stats]) => ({
      labels: { To },
      histogram: stats.roundTrips,
    })),
  ),
  quorate_member_lag_entries: gauge(
    "How many entries a member is behind. NaN if the leader has had no contact with it.",
    perFollower(({ matchIndex }, last) => (matchIndex === 0 ? Number.NaN : last - matchIndex)),
  ),
  quorate_member_silent_seconds: gauge(
    "The time since the leader's last contact with a member.",
    perFollower(({ lastContactMs }) => lastContactMs / 1_000),
  ),
  etcd_debugging_mvcc_watcher_total: gauge(
    "The number of open watches.",
    ({ service }) => service.watches.count,
  ),
  etcd_debugging_mvcc_slow_watcher_total: gauge(
    "The number of watches that are behind.",
    ({ service }) => service.watches.slowCount,
  ),
  etcd_debugging_mvcc_events_total: counter(
    "The number of events sent to watches.",
    ({ service }) => service.watches.eventsSent.total,
  ),
};

type ReadSamples = (parts: NodeComponents) => readonly Sample[];

/** The transport also keeps the address of a removed member that has called since. */
function memberStats(parts: Pick<NodeComponents, "transport" | "peers">): [string, PeerStats][] {
  const members = new Set(parts.peers.members.map(({ id }) => id));
  return [...parts.transport.stats()].filter(([id]) => members.has(id));
}

function perPeer(read: (stats: PeerStats) => number): ReadSamples {
  return (parts) =>
    memberStats(parts).map(([To, stats]) => ({ labels: { To }, value: read(stats) }));
}

function perFollower(read: (follower: FollowerStatus, lastIndex: number) => number): ReadSamples {
  return ({ opened, self }) => {
    const { followers, lastIndex } = opened.node.status();
    const others = (followers ?? []).filter(({ id }) => id !== self.id);
    return others.map((one) => ({ labels: { member: one.id }, value: read(one, lastIndex) }));
  };
}
