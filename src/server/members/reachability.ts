/** Warns if members of a cluster do not reach each other. */
import type { Config } from "../config/config.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import { urlHostname } from "../../lib/tls.nodejs.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { MemberView } from "../../service/members/cluster-view.ts";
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

export function silentMemberWarning({ name, peerUrl }: MemberContact, silenceMs: number): string {
  return (
    `${name} has been silent for ${silenceMs / 1_000} s: is it running, and can it be reached ` +
    `from here at ${peerUrl}?`
  );
}

/** Reports unreachable members while this node is the leader. */
export function watchMembers(
  { service }: NodeComponents,
  { log, config, monitoring, jobs }: WatchMembersOptions,
): void {
  const { eventLog } = monitoring;
  const quiet = new SilentMembers(QUIET_ELECTIONS * config.electionMs);
  const { silenceMs } = service.timeouts;
  const silent = new SilentMembers(silenceMs);
  jobs.every("the reachability check", CHECK_INTERVAL_MS, () => {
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
