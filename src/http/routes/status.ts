/** The status of this node. These routes work at any time, and are never forwarded. */
import type { Alarm } from "../../core/kv/alarms.ts";
import { NO_QUOTA } from "../../core/kv/state.ts";
import type { Gate } from "../../service/gate.ts";
import type { KvService } from "../../service/kv-service.ts";
import type { Overview } from "../../service/statistics/overview.ts";
import { COMMON_ERRORS, AUTH_ERRORS, json } from "../openapi/common.ts";
import { jsonResponse } from "../responses.ts";
import { type NodeRoute, nodeRoute } from "../route.ts";
import { status, version } from "../openapi/status-responses.ts";
import { serializeTime } from "./history.ts";
import { probeRoutes } from "./probes.ts";
import type { Histogram } from "../../lib/histogram.ts";

/** Information about this node, for the status routes. */
export interface NodeInfo {
  readonly name: string;
  readonly clientUrl: string;
  readonly version: string;
  /** The etcd version whose API this node implements. */
  readonly etcdVersion: string;
  /** Whether the probes use etcd's checks and parameters. */
  readonly hasEtcdProbes?: boolean;
  /** Whether `/version` has exactly the fields of etcd. */
  readonly hasEtcdVersionFields?: boolean;
  /** Returns the cluster id, or null if the node has not joined a cluster yet. */
  readonly cluster: () => string | null;
  /** Returns the longest recent event-loop block, or null if there was no long one. */
  readonly longTurn: () => { readonly ms: number; readonly by: string } | null;
  /** The event-loop delay. */
  readonly loopDelay: Histogram;
  /** Returns null while the node is starting. */
  readonly overview: () => Promise<Overview> | null;
}

function versionOf({ version: own, etcdVersion, hasEtcdVersionFields }: NodeInfo) {
  const etcdcluster = etcdVersion.replace(/\d+$/, "0");
  const ofEtcd = { etcdserver: etcdVersion, etcdcluster, storage: etcdcluster };
  return hasEtcdVersionFields ? ofEtcd : { version: own, api: "v1", ...ofEtcd };
}

export function statusRoutes(gate: Gate, about: NodeInfo): readonly NodeRoute[] {
  return [
    ...probeRoutes(gate, about),
    nodeRoute("/version", "Get the versions of Quorate and its etcd API", {
      isPublic: true,
      successes: { 200: json(version) },
      handle: () => jsonResponse(versionOf(about)),
    }),
    nodeRoute("/v1/status", "Get the node's status", {
      successes: { 200: json(status) },
      errors: [...COMMON_ERRORS, ...AUTH_ERRORS, "NOT_READY"],
      handle: () => {
        const { service } = gate;
        if (service === null) throw gate.notStarted();
        return jsonResponse({
          ...statusOf(service, about),
          removed: gate.removed !== null,
          quarantined: gate.quarantined !== null,
          loop_delay_ms: delayOf(about.loopDelay),
          long_turn: about.longTurn(),
          ready: gate.health.isReady,
        });
      },
    }),
  ];
}

/** Returns percentiles of the event-loop delay since the process started. */
function delayOf(delay: Histogram) {
  const at = (share: number) => Math.round(delay.quantileMs(share));
  return { p50: at(0.5), p99: at(0.99), max: at(1) };
}

/** Returns etcd's names for the alarms, each once. */
function alarmNames(alarms: readonly Alarm[]): string[] {
  return [...new Set(alarms.map(({ kind }) => (kind === "corrupt" ? "CORRUPT" : "NOSPACE")))];
}

function backupsOf({ backups: { scheduled } }: KvService) {
  if (scheduled === null) return null;
  const { restorableAgeMs: ageMs, last } = scheduled;
  return {
    restorable_age_ms: ageMs === null ? null : Math.ceil(ageMs),
    last_backup: serializeTime(last?.at ?? null),
  };
}

function statusOf(service: KvService, about: NodeInfo) {
  const raft = service.raftStatus();
  const store = service.storeStatus();
  return {
    name: about.name,
    client_url: about.clientUrl,
    version: about.version,
    role: raft.role,
    term: raft.term,
    leader: raft.leader,
    leader_url: service.leaderUrl,
    last_contact_ms: raft.lastContactMs === null ? null : Math.ceil(raft.lastContactMs),
    in_doubt: raft.isRecovering,
    disk_hangs: raft.diskHangs,
    revision: store.revision,
    compact_revision: store.compactRevision,
    keys: store.keys,
    key_bytes: store.keyBytes,
    history_bytes: store.historyBytes,
    history_since: serializeTime(store.historySince),
    space: {
      used: store.usedBytes,
      used_by: store.usedParts,
      quota: store.quota === NO_QUOTA ? null : store.quota.bytes,
      disk_low: store.quota.isDiskLow,
    },
    alarms: alarmNames(service.alarms.active),
    digest: { commands: store.commands, chain: store.digest, agreed: store.agreed },
    log: {
      first: raft.firstIndex,
      last: raft.lastIndex,
      committed: raft.committed,
      applied: raft.applied,
      snapshot: raft.snapshotIndex,
      bytes: raft.logBytes,
    },
    backups: backupsOf(service),
    scrub: service.scrubStatus(),
    voters: raft.configuration.voters,
    learners: raft.configuration.learners,
  };
}
