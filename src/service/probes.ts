/** The checks behind `/health`, `/livez` and `/readyz`, with etcd's names and texts. */
import { hasAlarm } from "../kv/alarms.ts";
import type { Gate } from "./gate.ts";
import type { Check, KvService } from "./kv-service.ts";

export const PROBE_CHECKS = {
  livez: ["serializable_read"],
  readyz: ["data_corruption", "serializable_read", "linearizable_read", "non_learner"],
} as const;

export type Probe = keyof typeof PROBE_CHECKS;
type CheckName = (typeof PROBE_CHECKS)[Probe][number];

/** Maps each of etcd's checks to the gate's checks that implement it. */
const GATE_CHECKS: Readonly<Record<CheckName, readonly string[]>> = {
  data_corruption: ["same-state"],
  serializable_read: ["started", "not-stopping", "member"],
  linearizable_read: ["leader", "caught-up", "certain", "disk"],
  non_learner: ["non_learner"],
};

const TIMED_OUT = "etcdserver: request timed out";
const CONTACT_CHECK_MS = 20;

export interface ProbeResponse {
  readonly status: number;
  readonly body: string;
}

/** The parameters of a probe. As in etcd, `exclude` may be repeated, and others are ignored. */
export function probeQueryOf(url: string) {
  const mark = url.indexOf("?");
  const query = new URLSearchParams(mark === -1 ? "" : url.slice(mark));
  return {
    excluded: query.getAll("exclude"),
    isVerbose: query.has("verbose"),
    isSerializable: query.get("serializable") === "true",
  };
}

type ProbeQuery = ReturnType<typeof probeQueryOf>;

/** The gate's readiness checks, minus those excluded by either Quorate's or etcd's name. */
export function readinessWithout(gate: Gate, excluded: readonly string[]): readonly Check[] {
  const ofEtcd = PROBE_CHECKS.readyz.filter((name) => excluded.includes(name));
  const names = [...excluded, ...ofEtcd.flatMap((name) => GATE_CHECKS[name])];
  return gate.readinessChecks().filter(({ name }) => !names.includes(name));
}

/** Runs the checks of a probe, or only one of them. */
export async function runProbe(
  gate: Gate,
  { probe, only }: { readonly probe: Probe; readonly only?: CheckName },
  { excluded, isVerbose }: ProbeQuery,
): Promise<ProbeResponse> {
  const all: readonly CheckName[] = PROBE_CHECKS[probe];
  const names = only === undefined ? all.filter((name) => !excluded.includes(name)) : [only];
  let lines = "";
  let isOk = true;
  for (const name of names) {
    // Liveness always passes: the process is responding, and a restart would not speed up startup.
    const problem = probe === "livez" ? null : await problemOf(gate, name);
    gate.probeCounts.add(probe, name, { isOk: problem === null });
    lines += problem === null ? `[+]${name} ok\n` : `[-]${name} failed: ${problem}\n`;
    isOk &&= problem === null;
  }
  if (!isOk) return { status: 503, body: `${lines}\n` };
  return { status: 200, body: `${isVerbose ? lines : ""}ok\n` };
}

export async function runHealth(gate: Gate, query: ProbeQuery): Promise<ProbeResponse> {
  const reason = await healthFailure(gate, query);
  const isOk = reason === "";
  gate.probeCounts.add("health", "", { isOk });
  return { status: isOk ? 200 : 503, body: JSON.stringify({ health: String(isOk), reason }) };
}

/**
 * Empty if the node is healthy. Liveness probes are serializable: a restart cannot restore quorum.
 */
async function healthFailure(
  gate: Gate,
  { excluded, isSerializable }: ProbeQuery,
): Promise<string> {
  const alarms = gate.service?.alarms.active ?? [];
  if (isCorrupt(gate) && !excluded.includes("CORRUPT")) return "ALARM CORRUPT";
  const isFull = hasAlarm(alarms, "noSpace") || hasAlarm(alarms, "refused");
  if (isFull && !excluded.includes("NOSPACE")) return "ALARM NOSPACE";
  if (!isSerializable && !gate.service?.leadership.leader) return "RAFT NO LEADER";
  const problem = await problemOf(gate, isSerializable ? "serializable_read" : "linearizable_read");
  return problem === null ? "" : `RANGE ERROR:${problem}`;
}

/** Null if the check passes. Probes are unauthenticated, so the texts reveal no cluster details. */
async function problemOf(gate: Gate, name: CheckName): Promise<string | null> {
  const failed = gate.readinessChecks().find((each) => {
    return !each.ok && GATE_CHECKS[name].includes(each.name);
  })?.name;
  if (name === "data_corruption") return isCorrupt(gate) ? "alarm activated: CORRUPT" : null;
  if (name === "non_learner") return failed === undefined ? null : "not supported for learner";
  const { service } = gate;
  if (service === null || failed === "started") return "etcdserver: server is starting";
  if (name === "serializable_read")
    return failed === undefined ? null : "etcdserver: server stopped";
  const unserved = await problemOf(gate, "serializable_read");
  if (unserved !== null) return unserved;
  if (failed === "leader") return "etcdserver: no leader";
  if (failed !== undefined) return `the check "${failed}" of this node fails`;
  return problemOfRead(service);
}

/**
 * A follower that can call the leader but receives nothing from it can still serve reads until the
 * next write. So the check also requires the heartbeat that the leader sends to confirm the read.
 */
async function problemOfRead(service: KvService): Promise<string | null> {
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

function isCorrupt({ quarantined, service }: Gate): boolean {
  return quarantined !== null || hasAlarm(service?.alarms.active ?? [], "corrupt");
}
