/**
 * Decides whether this node is healthy. The readiness checks, the responses of `/health`, `/livez`
 * and `/readyz`, and their counts all come from here. The APIs only route requests to it.
 */
import { READS_TIME_OUT } from "./lag/read-probe.ts";
import { spaceWarning } from "./space/space-warning.ts";
import { hasAlarm } from "../core/kv/alarms.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import type { Timeouts } from "../lib/timeouts.ts";
import type { RaftStatus } from "../core/raft/status.ts";
import type { Alarms } from "./alarms.ts";

/** One condition of readiness. */
export interface Check {
  readonly name: string;
  readonly ok: boolean;
  /** What is wrong, and what to do about it. */
  readonly why?: string | null;
}

/** etcd's checks, by probe. */
export const PROBE_CHECKS = {
  livez: ["serializable_read"],
  readyz: ["data_corruption", "serializable_read", "linearizable_read", "non_learner"],
} as const;

export type Probe = keyof typeof PROBE_CHECKS;
type EtcdCheck = (typeof PROBE_CHECKS)[Probe][number];

/** Maps each of etcd's checks to the readiness checks that implement it. */
const READINESS_CHECKS: Readonly<Record<EtcdCheck, readonly string[]>> = {
  data_corruption: ["same-state"],
  serializable_read: ["started", "not-stopping", "member"],
  linearizable_read: ["leader", "caught-up", "certain", "disk"],
  non_learner: ["non_learner"],
};

const NOSPACE_MESSAGE = "an operator has raised the NOSPACE alarm: etcdctl alarm disarm clears it";
const TIMED_OUT = "etcdserver: request timed out";
const CONTACT_CHECK_MS = 20;

export interface ProbeResponse {
  readonly status: number;
  readonly body: string;
}

/** The results of one check so far. */
export interface CheckCount {
  /** The probe: `health`, `livez` or `readyz`. */
  readonly type: string;
  readonly name: string;
  readonly successes: number;
  readonly failures: number;
  /** The last result. */
  readonly isOk: boolean;
}

/** The lifecycle of the node, as the gate tracks it. */
interface Lifecycle {
  readonly service: CheckedService | null;
  readonly isStarted: boolean;
  readonly waitingMessage: string | null;
  readonly swapStatus: string | null;
  readonly isStopping: boolean;
  readonly quarantined: string | null;
  readonly removed: string | null;
  readonly lostQuorum: string | null;
}

interface CheckedService {
  readonly alarms: Pick<Alarms, "active">;
  readonly leadership: Pick<RaftStatus, "leader">;
  readonly scheduler: Pick<Scheduler, "clock">;
  readonly timeouts: Pick<Timeouts, "requestMs">;
  checks(lostQuorum: string | null): readonly Check[];
  raftStatus(): RaftStatus;
  tryCatchUp(timeoutMs: number): Promise<boolean>;
}

interface Progress {
  /** Whether the node has applied every write that was acknowledged before its start. */
  readonly isCaughtUp: boolean;
  /** Whether the node has had no leader for longer than a normal election takes. */
  readonly isCutOff: boolean;
  readonly servesReads: boolean;
  readonly lostQuorum: string | null;
}

/** The readiness checks of a running service. If one fails, requests would block. */
export function serviceChecks(
  { leader, isRecovering, diskHangs }: Pick<RaftStatus, "leader" | "isRecovering" | "diskHangs">,
  store: KvStore,
  { isCaughtUp, isCutOff, servesReads, lostQuorum }: Progress,
): readonly Check[] {
  const space = hasAlarm(store.alarms, "noSpace") ? NOSPACE_MESSAGE : spaceWarning(store);
  // A node that is cut off fails only `leader`, which a probe for stale reads can exclude.
  const isLagging = !servesReads && !isCutOff;
  return [
    // Requests wait for an election, so it must not take all nodes out of a load balancer.
    { name: "leader", ok: leader !== null || (isCaughtUp && !isCutOff), why: lostQuorum },
    { name: "caught-up", ok: isCaughtUp && !isLagging, why: isLagging ? READS_TIME_OUT : null },
    { name: "certain", ok: !isRecovering },
    { name: "disk", ok: !diskHangs },
    // A full cluster still serves reads and deletes, so the node stays ready.
    { name: "space", ok: true, why: space },
  ];
}

export class Health {
  /** If set, a learner fails `/readyz`, as in etcd. */
  isLearner: (() => boolean) | null = null;
  readonly #node: Lifecycle;
  readonly #counts = new Map<string, CheckCount>();

  constructor(node: Lifecycle) {
    this.#node = node;
  }

  get counts(): readonly CheckCount[] {
    return [...this.#counts.values()];
  }

  get isReady(): boolean {
    return this.checks().every(({ ok }) => ok);
  }

  /** The node is ready if all of these are ok. */
  checks(): readonly Check[] {
    const { service, isStarted, waitingMessage, isStopping, quarantined, removed } = this.#node;
    return [
      { name: "started", ok: isStarted, why: waitingMessage },
      ...(service?.checks(this.#node.lostQuorum) ?? []),
      { name: "not-stopping", ok: !isStopping },
      { name: "same-state", ok: quarantined === null, why: quarantined },
      { name: "member", ok: removed === null, why: removed },
    ];
  }

  /** Quorate's own `/readyz`. A check can be excluded by its own name or by etcd's. */
  readyz(url: string, isVerbose: boolean): ProbeResponse {
    const { excluded } = parseQuery(url);
    const etcdChecks = PROBE_CHECKS.readyz.filter((name) => excluded.includes(name));
    const skipped = [...excluded, ...etcdChecks.flatMap((name) => READINESS_CHECKS[name])];
    const checks = this.#readyzChecks().filter(({ name }) => !skipped.includes(name));
    const isReady = checks.every(({ ok }) => ok);
    const lines = checks.map(({ name, ok, why }) => {
      return `[${ok ? "+" : "-"}] ${name}${why ? `: ${why}` : ""}\n`;
    });
    const body = `${isVerbose ? lines.join("") : ""}${isReady ? "ok" : "not ready"}\n`;
    return { status: isReady ? 200 : 503, body };
  }

  /** etcd's `/livez` or `/readyz`: all checks of the probe, or `only` one. */
  async etcdProbe(probe: Probe, url: string, only?: EtcdCheck): Promise<ProbeResponse> {
    const { excluded, isVerbose } = parseQuery(url);
    const all: readonly EtcdCheck[] = PROBE_CHECKS[probe];
    const names = only === undefined ? all.filter((name) => !excluded.includes(name)) : [only];
    let lines = "";
    let isOk = true;
    for (const name of names) {
      // Liveness always passes: the process responds, and a restart would not speed up startup.
      const failure = probe === "livez" ? null : await this.#failureOf(name);
      this.#count(probe, name, failure === null);
      lines += failure === null ? `[+]${name} ok\n` : `[-]${name} failed: ${failure}\n`;
      isOk &&= failure === null;
    }
    if (!isOk) return { status: 503, body: `${lines}\n` };
    return { status: 200, body: `${isVerbose ? lines : ""}ok\n` };
  }

  /** etcd's `/health`. */
  async etcdHealth(url: string): Promise<ProbeResponse> {
    const reason = await this.#healthFailure(url);
    const isOk = reason === "";
    this.#count("health", "", isOk);
    return { status: isOk ? 200 : 503, body: JSON.stringify({ health: String(isOk), reason }) };
  }

  #readyzChecks(): readonly Check[] {
    if (this.isLearner === null || this.#node.service === null) return this.checks();
    return [...this.checks(), { name: "non_learner", ok: !this.isLearner() }];
  }

  /**
   * Returns why `/health` fails, or an empty string if the node is healthy. Liveness probes are
   * serializable, so they need no quorum.
   */
  async #healthFailure(url: string): Promise<string> {
    const { excluded, isSerializable } = parseQuery(url);
    const { service, swapStatus } = this.#node;
    if (swapStatus !== null) return swapStatus;
    const alarms = service?.alarms.active ?? [];
    if (this.#isCorrupt() && !excluded.includes("CORRUPT")) return "ALARM CORRUPT";
    const isFull = hasAlarm(alarms, "noSpace") || hasAlarm(alarms, "refused");
    if (isFull && !excluded.includes("NOSPACE")) return "ALARM NOSPACE";
    if (!isSerializable && !service?.leadership.leader) return "RAFT NO LEADER";
    const check = isSerializable ? "serializable_read" : "linearizable_read";
    const failure = await this.#failureOf(check);
    return failure === null ? "" : `RANGE ERROR:${failure}`;
  }

  /**
   * Returns why a check fails, or null if it passes. Probes are unauthenticated, so the texts
   * reveal no details.
   */
  async #failureOf(name: EtcdCheck): Promise<string | null> {
    const failed = this.#readyzChecks().find((each) => {
      return !each.ok && READINESS_CHECKS[name].includes(each.name);
    })?.name;
    if (name === "data_corruption") return this.#isCorrupt() ? "alarm activated: CORRUPT" : null;
    if (name === "non_learner") return failed === undefined ? null : "not supported for learner";
    const { service } = this.#node;
    if (service === null || failed === "started") return "etcdserver: server is starting";
    if (name === "serializable_read")
      return failed === undefined ? null : "etcdserver: server stopped";
    const localFailure = await this.#failureOf("serializable_read");
    if (localFailure !== null) return localFailure;
    if (service.leadership.leader === null) return "etcdserver: no leader";
    if (failed !== undefined) return `the check "${failed}" of this node fails`;
    return linearizableReadFailure(service);
  }

  #isCorrupt(): boolean {
    const { quarantined, service } = this.#node;
    return quarantined !== null || hasAlarm(service?.alarms.active ?? [], "corrupt");
  }

  #count(type: string, name: string, isOk: boolean): void {
    const key = `${type}/${name}`;
    const before = this.#counts.get(key);
    const successes = (before?.successes ?? 0) + (isOk ? 1 : 0);
    const failures = (before?.failures ?? 0) + (isOk ? 0 : 1);
    this.#counts.set(key, { type, name, successes, failures, isOk });
  }
}

/** The parameters of a probe. As in etcd, `exclude` may be repeated, and others are ignored. */
function parseQuery(url: string) {
  const mark = url.indexOf("?");
  const query = new URLSearchParams(mark === -1 ? "" : url.slice(mark));
  return {
    excluded: query.getAll("exclude"),
    isVerbose: query.has("verbose"),
    isSerializable: query.get("serializable") === "true",
  };
}

/**
 * Checks that linearizable reads work. A follower that can send to the leader but not receive from
 * it can still serve reads until the next write. To detect that, the check also requires the
 * heartbeat that confirms the read.
 */
async function linearizableReadFailure(service: CheckedService): Promise<string | null> {
  const { clock } = service.scheduler;
  const startedAt = clock.now();
  const { leader } = service.leadership;
  if (!(await service.tryCatchUp(service.timeouts.requestMs))) return TIMED_OUT;
  for (;;) {
    const waitedMs = clock.now() - startedAt;
    const { lastContactMs } = service.raftStatus();
    if (service.leadership.leader !== leader) return "etcdserver: leader changed";
    if (lastContactMs !== null && lastContactMs <= waitedMs) return null;
    if (waitedMs > service.timeouts.requestMs) return TIMED_OUT;
    await new Promise<void>((resolve) => clock.after(CONTACT_CHECK_MS, resolve));
  }
}
