/** Consensus, data, disk and peers of a node that runs. */
import { NO_QUOTA } from "../../kv/quota.ts";
import type { FollowerStatus } from "../../raft/status.ts";
import type { PeerStats } from "../../transport/http-transport.ts";
import type { Parts } from "../parts.ts";
import type { Config } from "../../config/config.ts";
import type { Metrics, Sample } from "../../metrics/registry.ts";

export function addClusterMetrics(metrics: Metrics, parts: Parts, config: Config): void {
  addConsensus(metrics, parts);
  addLoad(metrics, parts);
  addData(metrics, parts);
  addBackups(metrics, parts, config);
  addDisk(metrics, parts);
  addPeers(metrics, parts);
  addWatches(metrics, parts);
}

function addConsensus(metrics: Metrics, { service, leaders }: Parts): void {
  const status = () => service.raftStatus();
  metrics.gauge("etcd_server_has_leader", "Whether a leader is known.", () =>
    leaders.leader === null ? 0 : 1,
  );
  metrics.gauge("etcd_server_is_leader", "Whether this node is the leader.", () =>
    leaders.now.role === "leader" ? 1 : 0,
  );
  metrics.gauge("etcd_server_is_learner", "Whether this node is a learner.", () =>
    status().configuration.learners.includes(leaders.self) ? 1 : 0,
  );
  metrics.counter(
    "etcd_server_leader_changes_seen_total",
    "The number of leader changes seen.",
    () => leaders.changesSeen,
  );
  metrics.counter(
    "etcd_server_proposals_committed_total",
    "The number of committed log entries.",
    () => {
      return status().committed;
    },
  );
  metrics.counter(
    "etcd_server_proposals_applied_total",
    "The number of applied log entries.",
    () => {
      return status().applied;
    },
  );
  metrics.gauge(
    "quorate_recovering",
    "Whether this node is recovering lost data and does not vote.",
    () => (status().isRecovering ? 1 : 0),
  );
  metrics.gauge("quorate_voters", "The number of voters.", () => {
    return status().configuration.voters.length;
  });
}

function addLoad(metrics: Metrics, { service: { load } }: Parts): void {
  metrics.gauge(
    "etcd_server_proposals_pending",
    "The number of writes in progress.",
    () => load.writesUnderWay,
  );
  metrics.counter(
    "etcd_server_proposals_failed_total",
    "The number of writes that failed or have an unknown outcome.",
    () => {
      return load.failedWrites;
    },
  );
  metrics.histogram(
    "quorate_write_duration_seconds",
    "The time until a write is applied on this node.",
    () => {
      return load.writes;
    },
  );
  metrics.histogram(
    "quorate_read_wait_seconds",
    "The time that reads wait for this node to be up to date.",
    () => {
      return load.reads;
    },
  );
}

function addData(metrics: Metrics, { service, store }: Parts): void {
  metrics.gauge("etcd_mvcc_db_total_size_in_bytes", "The used part of the quota.", () => {
    return store.usedBytes;
  });
  // A smaller value would fire etcd's alert for fragmentation, of which there is none.
  metrics.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Equal to the total size.", () => {
    return store.usedBytes;
  });
  metrics.gauge("quorate_key_bytes", "The size of current keys and values.", () => store.liveBytes);
  metrics.gauge("etcd_server_quota_backend_bytes", "The storage quota.", () => {
    return store.quota === NO_QUOTA ? null : store.quota.bytes;
  });
  metrics.gauge("etcd_debugging_mvcc_keys_total", "The number of keys.", () => store.liveKeys);
  metrics.gauge(
    "etcd_debugging_mvcc_current_revision",
    "The current revision of the store.",
    () => store.revision,
  );
  metrics.gauge(
    "etcd_debugging_mvcc_compact_revision",
    "The oldest revision that can be read.",
    () => {
      return store.compactRevision;
    },
  );
  metrics.gauge(
    "quorate_history_bytes",
    "The size of old versions of keys.",
    () => store.historyBytes,
  );
  metrics.gauge("quorate_leases", "The number of leases.", () => store.leases.size);
  metrics.counter(
    "quorate_audit_lost_lines_total",
    "The number of audit records that could not be written.",
    () => {
      return service.audit?.lostLines ?? null;
    },
  );
}

function addBackups(metrics: Metrics, { service }: Parts, { backupTo }: Config): void {
  const help = "The time of the newest scheduled backup, or 0.";
  metrics.gauge("quorate_backup_last_success_timestamp_seconds", help, () => {
    return backupTo === null ? null : (service.backups.last?.at ?? 0) / 1_000;
  });
}

function addDisk(metrics: Metrics, { opened, service }: Parts): void {
  const { headroom } = opened;
  metrics.gauge("quorate_disk_free_bytes", "The disk space still available to this node.", () => {
    return headroom.space.free;
  });
  metrics.gauge("quorate_disk_size_bytes", "The total disk space that this node may use.", () => {
    return headroom.space.total;
  });
  metrics.gauge(
    "quorate_disk_needed_bytes",
    "The free disk space below which writes are refused.",
    () => {
      return headroom.needed;
    },
  );
  metrics.gauge("quorate_disk_used_bytes", "The size of the log and the newest snapshot.", () => {
    return headroom.usedBytes;
  });
  metrics.counter(
    "quorate_disk_damages_total",
    "The number of times that a damaged file was found.",
    () => {
      return service.scrubStatus().damages;
    },
  );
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
    "The bytes of Raft messages sent to a peer.",
    peers(({ bytes }) => bytes),
  );
  metrics.counter(
    "etcd_network_peer_sent_failures_total",
    "The number of failed sends to a peer.",
    peers(({ failures }) => failures),
  );
  metrics.histogram(
    "etcd_network_peer_round_trip_time_seconds",
    "The round-trip time to a peer.",
    () => {
      return [...transport.stats()].map(([To, { roundTrips }]) => {
        return { labels: { To }, histogram: roundTrips };
      });
    },
  );
  metrics.gauge(
    "quorate_member_lag_entries",
    "How many entries a member is behind. NaN if the leader has had no contact with it.",
    followers(({ matchIndex }, last) => (matchIndex === 0 ? Number.NaN : last - matchIndex)),
  );
  metrics.gauge(
    "quorate_member_silent_seconds",
    "The time since the leader's last contact with a member.",
    followers(({ lastContactMs }) => lastContactMs / 1_000),
  );
}

function addWatches(metrics: Metrics, { service }: Parts): void {
  const { watches } = service;
  metrics.gauge(
    "etcd_debugging_mvcc_watcher_total",
    "The number of open watches.",
    () => watches.count,
  );
  metrics.gauge(
    "etcd_debugging_mvcc_slow_watcher_total",
    "The number of watches that are behind.",
    () => {
      return watches.slowCount;
    },
  );
  metrics.counter(
    "etcd_debugging_mvcc_events_total",
    "The number of events sent to watches.",
    () => {
      return watches.eventsSent.total;
    },
  );
}
