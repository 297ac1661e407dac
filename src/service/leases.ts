/** Expires overdue leases and tokens. */
import { hasAlarm, minAlarmEnd } from "../core/kv/alarms.ts";
import { encodeCommand, type PlainCommand } from "../core/kv/commands/command.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { ProposalRefusal } from "../core/raft/message.ts";
import type { Position, Term } from "../core/raft/types.ts";
import type { Jobs } from "../lib/jobs.nodejs.ts";
import type { LeaderWatch } from "./leader/leader-watch.ts";

export interface ExpiryDeps {
  readonly node: Pick<RaftNode<unknown>, "submit" | "whenApplied" | "clusterTime">;
  readonly store: KvStore;
  readonly leaders: LeaderWatch;
}

/** The interval between expiry checks, while an entry is due within `LOOKAHEAD_MS`. */
const POLL_INTERVAL_MS = 50;
const LOOKAHEAD_MS = 250;
const IDLE_POLL_INTERVAL_MS = 500;
/** The limit on keys that one entry expires, because an entry is applied in one step. */
export const EXPIRED_KEYS_MAX = 1_000;
/**
 * While leases or tokens exist, the leader logs cluster time at least this often. Heartbeats carry
 * it in between, so only a restart of a majority loses the unlogged part.
 */
const TICK_MS = 60_000;

/** Expires leases and tokens while this node is the leader. */
export function startExpiry({ node, store, leaders }: ExpiryDeps, jobs: Jobs): void {
  let pendingTerm: Term | null = null;
  // One entry at a time: on a slow disk, every check would otherwise propose it again.
  const propose = (command: PlainCommand): void => {
    pendingTerm = leaders.now.term;
    const onAppended = (position: Position | ProposalRefusal): void => {
      if (typeof position === "string") pendingTerm = null;
      else node.whenApplied(position, () => (pendingTerm = null));
    };
    node.submit([encodeCommand(command)], onAppended, true);
  };
  const isDueSoon = (): boolean => {
    if (leaders.leader !== leaders.self) return false;
    const soon = node.clusterTime() + LOOKAHEAD_MS;
    return store.leases.due(soon, 1).length > 0 || soon >= nextTick(store);
  };
  const intervalMs = (): number =>
    store.guard.contained("lease expiry", isDueSoon) ? POLL_INTERVAL_MS : IDLE_POLL_INTERVAL_MS;
  const poll = () => {
    if (leaders.leader !== leaders.self || pendingTerm === leaders.now.term) return;
    const clusterTime = node.clusterTime();
    // As in etcd, a CORRUPT alarm freezes the keys. Overdue leases end when it is disarmed.
    const isFrozen = hasAlarm(store.alarms, "corrupt");
    const ids = isFrozen ? [] : store.leases.due(clusterTime, EXPIRED_KEYS_MAX);
    // If this entry is lost, the next check proposes it again. Expiring twice is harmless.
    if (ids.length > 0) propose({ type: "expire", ids });
    else if (clusterTime >= nextTick(store)) propose({ type: "clock" });
  };
  jobs.every("lease expiry", intervalMs, () => store.guard.contained("lease expiry", poll));
}

/**
 * When the next `clock` entry is due. The store sees a token or an alarm end only through logged
 * cluster time.
 */
function nextTick(store: KvStore): number {
  const { clusterTime, leases, users, alarms, quota } = store;
  const alarm = alarms.find(({ kind }) => kind === "refused");
  const alarmEnd = alarm === undefined ? 0 : minAlarmEnd(alarm, quota);
  const latest = alarmEnd > clusterTime ? alarmEnd : Number.POSITIVE_INFINITY;
  const end = users.tokens.nextExpiry(clusterTime);
  if (end === null && leases.size === 0) return latest;
  return Math.min(latest, end ?? latest, clusterTime + TICK_MS);
}
