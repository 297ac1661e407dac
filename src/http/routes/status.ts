/** The status of this node. These routes work at any time, and are never forwarded. */
import { z } from "zod";
import { NO_QUOTA } from "../../kv/quota.ts";
import type { Gate } from "../../service/gate.ts";
import type { KvService } from "../../service/kv-service.ts";
import type { Overview } from "../../cluster/overview.ts";
import { flag } from "../params.ts";
import { ANY_ERRORS, AUTH_ERRORS, json, text } from "../openapi/parts.ts";
import { type Answer, jsonAnswer } from "../responses.ts";
import { type NodeRoute, nodeRoute } from "../route.ts";
import { status, version } from "../openapi/status-responses.ts";
import type { Histogram } from "../../lib/histogram.ts";

/** What the status routes need to know about the program. */
export interface About {
  readonly name: string;
  readonly clientUrl: string;
  readonly version: string;
  /** The version of etcd whose API this node also has. */
  readonly etcdVersion: string;
  /** The name of the cluster; null: the node is not part of one yet. */
  readonly cluster: () => string | null;
  /** The longest turn of the event loop in the last minutes; null: none was long. */
  readonly longTurn: () => { readonly ms: number; readonly by: string } | null;
  /** How late timers are. */
  readonly loopDelay: Histogram;
  /** Null: the node is starting. */
  readonly overview: () => Promise<Overview> | null;
}

function versionOf({ version: own, etcdVersion }: About) {
  const etcdcluster = etcdVersion.replace(/\d+$/, "0");
  return { version: own, api: "v1", etcdserver: etcdVersion, etcdcluster, storage: etcdcluster };
}

/** The type of answers for people. */
export const TEXT = { "content-type": "text/plain; charset=utf-8" };

export function statusRoutes(gate: Gate, about: About): readonly NodeRoute[] {
  return [
    nodeRoute("/livez", "Check liveness", {
      isPublic: true,
      successes: { 200: text("text/plain", [], "the process is running") },
      answer: () => ({ status: 200, headers: TEXT, body: "ok\n" }),
    }),
    nodeRoute("/readyz", "Check readiness", {
      isPublic: true,
      query: z.strictObject({ verbose: flag() }),
      successes: {
        200: text("text/plain", [], "the node can serve requests"),
        503: text("text/plain", [], "requests would wait or be rejected"),
      },
      example: { url: "/readyz?verbose" },
      answer: (_request, { verbose }) => readiness(gate, verbose === true),
    }),
    nodeRoute("/version", "Get the versions of Quorate and its etcd API", {
      isPublic: true,
      successes: { 200: json(version) },
      answer: () => jsonAnswer(versionOf(about)),
    }),
    nodeRoute("/v1/status", "Get the node's status", {
      successes: { 200: json(status) },
      errors: [...ANY_ERRORS, ...AUTH_ERRORS, "NOT_READY"],
      answer: () => {
        const { service } = gate;
        if (service === null) throw gate.notStarted();
        return jsonAnswer({
          ...statusOf(service, about),
          removed: gate.removed !== null,
          quarantined: gate.quarantined !== null,
          loop_delay_ms: delayOf(about.loopDelay),
          long_turn: about.longTurn(),
          ready: gate.isReady,
        });
      },
    }),
  ];
}

function readiness(gate: Gate, isVerbose: boolean): Answer {
  const checks = gate.readinessChecks();
  const isReady = checks.every(({ ok }) => ok);
  const word = isReady ? "ok" : "not ready";
  const lines = checks.map(({ name, ok, why }) => {
    return `[${ok ? "+" : "-"}] ${name}${why ? `: ${why}` : ""}`;
  });
  const all = isVerbose ? [...lines, word] : [word];
  return { status: isReady ? 200 : 503, headers: TEXT, body: `${all.join("\n")}\n` };
}

/** How long the event loop was held, since the start. */
function delayOf(delay: Histogram) {
  const at = (share: number) => Math.round(delay.quantileMs(share));
  return { p50: at(0.5), p99: at(0.99), max: at(1) };
}

function statusOf(service: KvService, about: About) {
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
    space: {
      used: store.usedBytes,
      quota: store.quota === NO_QUOTA ? null : store.quota.bytes,
      disk_low: store.quota.isDiskLow,
    },
    digest: { commands: store.commands, chain: store.digest, agreed: store.agreed },
    log: {
      first: raft.firstIndex,
      last: raft.lastIndex,
      committed: raft.committed,
      applied: raft.applied,
      snapshot: raft.snapshotIndex,
      bytes: raft.logBytes,
    },
    scrub: service.scrubStatus(),
    voters: raft.configuration.voters,
    learners: raft.configuration.learners,
  };
}
