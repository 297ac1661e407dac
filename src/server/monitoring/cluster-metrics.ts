/** Consensus, data, disk and peers of a node that runs. */
import { NO_QUOTA } from "../../kv/quota.ts";
import type { FollowerStatus } from "../../raft/status.ts";
import type { PeerStats } from "../../transport/http-transport.ts";
import type { Parts } from "../assemble.ts";
import type { Config } from "../config.ts";
import type { Metrics, Sample } from "./metrics.ts";

export function addClusterMetrics(metrics: Metrics, parts: Parts, config: Config): void {
  addConsensus(metrics, parts);
  addData(metrics, parts);
  addBackups(metrics, parts, config);
  addDisk(metrics, parts);
  addPeers(metrics, parts);
  addWatches(metrics, parts);
}

function addConsensus(metrics: Metrics, { service, leaders }: Parts): void {
  const { load } = service;
  const status = () => service.raftStatus();
  metrics.gauge("etcd_server_has_leader", "Whether a leader is known.", () =>
    leaders.leader === null ? 0 : 1,
  );
  metrics.gauge("etcd_server_is_leader", "Whether this node leads.", () =>
    leaders.now.role === "leader" ? 1 : 0,
  );
  metrics.gauge("etcd_server_is_learner", "Whether this node has no vote.", () =>
    status().configuration.learners.includes(leaders.self) ? 1 : 0,
  );
  metrics.counter(
    "etcd_server_leader_changes_seen_total",
    "How often there was another leader.",
    () => leaders.changesSeen,
  );
  metrics.counter("etcd_server_proposals_committed_total", "Committed entries.", () => {
    return status().committed;
  });
  metrics.counter("etcd_server_proposals_applied_total", "Applied entries.", () => {
    return status().applied;
  });
  metrics.gauge("etcd_server_proposals_pending", "Writes under way.", () => load.writesUnderWay);
  metrics.counter("etcd_server_proposals_failed_total", "Writes that failed, or may have.", () => {
    return load.failedWrites;
  });
  metrics.histogram("quorate_write_duration_seconds", "Until a write is applied here.", () => {
    return load.writes;
  });
  metrics.histogram("quorate_read_wait_seconds", "Until this node's state is new enough.", () => {
    return load.reads;
  });
  metrics.gauge("quorate_recovering", "Whether this node has lost data, and does not vote.", () =>
    status().isRecovering ? 1 : 0,
  );
  metrics.gauge("quorate_voters", "The number of voters.", () => {
    return status().configuration.voters.length;
  });
}

function addData(metrics: Metrics, { service, store }: Parts): void {
  metrics.gauge("etcd_mvcc_db_total_size_in_bytes", "Keys and their history.", () => {
    return store.usedBytes;
  });
  metrics.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Keys.", () => store.liveBytes);
  metrics.gauge("etcd_server_quota_backend_bytes", "The quota for data.", () => {
    return store.quota === NO_QUOTA ? null : store.quota.bytes;
  });
  metrics.gauge("etcd_debugging_mvcc_keys_total", "The number of keys.", () => store.liveKeys);
  metrics.gauge("etcd_debugging_mvcc_current_revision", "The revision.", () => store.revision);
  metrics.gauge("etcd_debugging_mvcc_compact_revision", "The oldest revision.", () => {
    return store.compactRevision;
  });
  metrics.gauge("quorate_history_bytes", "Old versions of keys.", () => store.historyBytes);
  metrics.gauge("quorate_leases", "The number of leases.", () => store.leases.size);
  metrics.counter("quorate_audit_lost_lines_total", "Records that were not written.", () => {
    return service.audit?.lostLines ?? null;
  });
}

function addBackups(metrics: Metrics, { service }: Parts, { backupTo }: Config): void {
  const help = "The newest scheduled backup; 0: there is none.";
  metrics.gauge("quorate_backup_last_success_timestamp_seconds", help, () => {
    return backupTo === null ? null : (service.backups.last?.at ?? 0) / 1_000;
  });
}

function addDisk(metrics: Metrics, { opened, service }: Parts): void {
  const { headroom } = opened;
  metrics.gauge("quorate_disk_free_bytes", "What this node may still use of its disk.", () => {
    return headroom.space.free;
  });
  metrics.gauge("quorate_disk_size_bytes", "What this node may use of its disk in all.", () => {
    return headroom.space.total;
  });
  metrics.gauge("quorate_disk_needed_bytes", "With less free, writes are refused.", () => {
    return headroom.needed;
  });
  metrics.gauge("quorate_disk_used_bytes", "The log and the newest snapshot.", () => {
    return headroom.usedBytes;
  });
  metrics.counter("quorate_disk_damages_total", "How often a file was damaged.", () => {
    return service.scrubStatus().damages;
  });
}

function addPeers(metrics: Metrics, { transport, opened, leaders }: Parts): void {
  const peers = (read: (stats: PeerStats) => number) => () => {
    return [...transport.stats()].map(([To, stats]) => ({ labels: { To }, value: read(stats) }));
  };
  const followers = (read: (follower: FollowerStatus, last: number) => number) => () => {
    const { followers: all, lastIndex } = opened.node.status();
    const others = (all ?? []).filter(({ id }) => id !== leaders.self);
    return others.map((one): Sample => {
      return { labels: { member: one.id }, value: read(one, lastIndex) };
    });
  };
  metrics.counter(
    "etcd_network_peer_sent_bytes_total",
    "Messages of Raft to a peer.",
    peers(({ bytes }) => bytes),
  );
  metrics.counter(
    "etcd_network_peer_sent_failures_total",
    "How often messages to a peer were lost.",
    peers(({ failures }) => failures),
  );
  metrics.histogram("etcd_network_peer_round_trip_time_seconds", "To a peer and back.", () => {
    return [...transport.stats()].map(([To, { roundTrips }]) => {
      return { labels: { To }, histogram: roundTrips };
    });
  });
  metrics.gauge(
    "quorate_member_lag_entries",
    "How many entries a member lacks. Not a number: its leader has never heard it.",
    followers(({ matchIndex }, last) => (matchIndex === 0 ? Number.NaN : last - matchIndex)),
  );
  metrics.gauge(
    "quorate_member_silent_seconds",
    "Since the leader last heard a member.",
    followers(({ lastContactMs }) => lastContactMs / 1_000),
  );
}

function addWatches(metrics: Metrics, { service }: Parts): void {
  const { watches } = service;
  metrics.gauge("etcd_debugging_mvcc_watcher_total", "Open watches.", () => watches.count);
  metrics.gauge("etcd_debugging_mvcc_slow_watcher_total", "Watches that are behind.", () => {
    return watches.slowCount;
  });
  metrics.counter("etcd_debugging_mvcc_events_total", "Events that were sent.", () => {
    return watches.eventsSent.total;
  });
}
