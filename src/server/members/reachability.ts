/** Warns if members of a cluster do not reach each other. */
import type { Config } from "../config/config.ts";
import { nodeClock } from "../../lib/node-clock.ts";
import type { Jobs } from "../../lib/node-jobs.ts";
import { urlHostname } from "../../lib/node-tls.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { MemberView } from "../../service/cluster/cluster-view.ts";
import type { NodeComponents } from "../components.ts";
import type { EventLog } from "../monitoring/event-log.ts";
import { formatAddress, isLoopback } from "../config/values.ts";
import type { Log } from "../process/log.ts";

/** A member is reported as unreachable after this many election timeouts without contact. */
const QUIET_ELECTIONS = 4;
/** The interval between reachability checks. */
const CHECK_INTERVAL_MS = 1_000;

type MemberContact = Pick<MemberView, "name" | "peerUrl" | "progress">;

/** Tracks the members that do not respond to the leader. Only the leader has their `progress`. */
export class SilentMembers {
  readonly #limitMs: number;
  #silent: ReadonlySet<NodeId> = new Set();

  constructor(limitMs: number) {
    this.#limitMs = limitMs;
  }

  /** Returns the members that became silent, and those that came back, since the last call. */
  update(members: readonly MemberContact[]): {
    readonly silent: readonly MemberContact[];
    readonly back: NodeId[];
  } {
    const before = this.#silent;
    const silent = members.filter(({ progress }) => {
      return (progress?.lastContactMs ?? 0) > this.#limitMs;
    });
    this.#silent = new Set(silent.map(({ name }) => name));
    const heard = members.filter(({ name, progress }) => progress && !this.#silent.has(name));
    return {
      silent: silent.filter(({ name }) => !before.has(name)),
      back: heard.flatMap(({ name }) => (before.has(name) ? name : [])),
    };
  }
}

/** Detects a lost quorum: this node had a leader, and no election brings another. */
export class QuorumLoss {
  readonly #limitMs: number;
  #hadLeader = false;
  /** The first check since the last leader that found none. */
  #noLeaderAt: number | null = null;
  #isLost = false;

  constructor(limitMs: number) {
    this.#limitMs = limitMs;
  }

  /** Returns the text of an event, without its subject, or null if nothing has changed. */
  update(hasLeader: boolean, now: number): string | null {
    const wasLost = this.#isLost;
    const seconds = Math.round((now - (this.#noLeaderAt ?? now)) / 1_000);
    if (hasLeader) [this.#hadLeader, this.#noLeaderAt] = [true, null];
    else if (this.#hadLeader) this.#noLeaderAt ??= now;
    this.#isLost = now - (this.#noLeaderAt ?? now) > this.#limitMs;
    if (this.#isLost === wasLost) return null;
    return this.#isLost ? "has lost the quorum" : `has a quorum again after ${seconds} s`;
  }
}

export function silentMemberWarning({ name, peerUrl }: MemberContact, silenceMs: number): string {
  return (
    `${name} has been silent for ${silenceMs / 1_000} s: is it running, and can it be reached ` +
    `from here at ${peerUrl}?`
  );
}

/** Reports a lost quorum, and unreachable members while this node is the leader. */
export function watchMembers(
  { service, leaders }: NodeComponents,
  { log, config, monitoring, jobs }: WatchMembersOptions,
): void {
  const { eventLog } = monitoring;
  const quiet = new SilentMembers(QUIET_ELECTIONS * config.electionMs);
  const { silenceMs } = service.timeouts;
  const silent = new SilentMembers(silenceMs);
  const quorum = new QuorumLoss(QUIET_ELECTIONS * config.electionMs);
  jobs.every("the reachability check", CHECK_INTERVAL_MS, () => {
    const news = quorum.update(leaders.leader !== null, nodeClock.now());
    if (news !== null) eventLog.add(`${leaders.self} ${news}`);
    const { members } = service.members.view();
    for (const member of silent.update(members).silent)
      log.warn(silentMemberWarning(member, silenceMs));
    const changes = quiet.update(members);
    for (const { name } of changes.silent) eventLog.add(`${name} is unreachable`);
    for (const name of changes.back) eventLog.add(`${name} is reachable again`);
  });
}

export interface WatchMembersOptions {
  readonly log: Log;
  readonly jobs: Jobs;
  readonly config: Config;
  readonly monitoring: { readonly eventLog: EventLog };
}

/** Warns if no leader contacts a node that has just started. */
export function warnIfNoLeader(
  { self, leaders, service }: NodeComponents,
  { log, jobs, config }: WatchMembersOptions,
): void {
  const from = nodeClock.now();
  const job = jobs.every("the wait for a leader", CHECK_INTERVAL_MS, () => {
    if (leaders.leader !== null) return job.cancel();
    if (nodeClock.now() - from < service.timeouts.silenceMs) return;
    log.warn(
      `no leader has reached this node: can the others reach ${self.peerUrl}? It listens on ` +
        `${config.peerListen.map(formatAddress).join()}, and a majority must be running`,
    );
    job.cancel();
  });
}

/** Returns a warning if this node listens only on loopback but advertises another host. */
export function loopbackListenerWarning({ peerListen, peerUrl }: Config): string | null {
  const host = urlHostname(peerUrl);
  if (peerListen.some((at) => !isLoopback(at.host)) || isLoopback(host)) return null;
  return (
    `--peer-listen ${peerListen.map(formatAddress).join()} is for this machine only, but ` +
    `--peer-url is ${peerUrl}: other nodes cannot reach this node there without a proxy or ` +
    "port forwarding"
  );
}
