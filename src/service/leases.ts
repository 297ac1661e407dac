/** Renews leases in batches, and expires overdue leases and tokens. */
import { must } from "../lib/assert.ts";
import { hasAlarm, minAlarmEnd } from "../core/kv/alarms.ts";
import { encodeCommand, LEASES_MAX, type PlainCommand } from "../core/kv/commands/command.ts";
import type { Lease } from "../core/kv/leases.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { LeaseId } from "../core/kv/mvcc/version.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { ProposalRefusal } from "../core/raft/message.ts";
import type { Position, Term } from "../core/raft/types.ts";
import type { Clock, Millis } from "../lib/clock.ts";
import type { Jobs } from "../lib/jobs.nodejs.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { LeaderWatch } from "./cluster/leader-watch.ts";
import type { Writer } from "./writes.ts";

export interface RenewalsDeps {
  readonly writer: Pick<Writer, "write">;
  readonly clock: Clock;
}

/** Renewals that arrive within this window share one log entry. */
const BATCH_WINDOW_MS = 10;
/** The delay before a batch that was refused for overload is sent again. */
const RETRY_MS = 100;

interface PendingRenewal {
  readonly id: LeaseId;
  readonly deadline: Millis;
  readonly resolve: (lease: Lease | null) => void;
  readonly reject: (error: unknown) => void;
  readonly stopTimer: () => void;
}

/** Writes the renewals of leases to the log. A renewal is confirmed when it is committed. */
export class Renewals {
  readonly #deps: RenewalsDeps;
  #waiting: PendingRenewal[] = [];

  constructor(deps: RenewalsDeps) {
    this.#deps = deps;
  }

  /** Resolves to null if the lease does not exist. Rejects like `Writer.write`. */
  renew(id: LeaseId, deadline: Millis): Promise<Lease | null> {
    const { clock } = this.#deps;
    return new Promise((resolve, reject) => {
      const stopTimer = clock.after(deadline - clock.now(), () => {
        reject(new ServiceError("COMMIT_TIMEOUT", "the renewal was not confirmed in time"));
      });
      this.#enqueue({ id, deadline, resolve, reject, stopTimer });
    });
  }

  #enqueue(renewal: PendingRenewal): void {
    const { clock } = this.#deps;
    this.#waiting.push(renewal);
    if (this.#waiting.length === LEASES_MAX) void this.#send();
    if (this.#waiting.length === 1) clock.after(BATCH_WINDOW_MS, () => void this.#send());
  }

  async #send(): Promise<void> {
    const all = this.#waiting;
    if (all.length === 0) return;
    this.#waiting = [];
    // Renewals with an earlier deadline have timers of their own.
    const deadline = Math.max(...all.map((each) => each.deadline)) as Millis;
    try {
      const command = encodeCommand({ type: "renew", ids: all.map(({ id }) => id) });
      const result = await this.#deps.writer.write(command, deadline, { isUrgent: true });
      const leases = must(
        result.ok ? (result.leases ?? null) : null,
        "a lease renewal was refused",
      );
      all.forEach(({ resolve }, at) => resolve(leases[at] ?? null));
    } catch (error) {
      // An error would end the keep-alive streams of all clients in the batch.
      if (error instanceof ServiceError && error.code === "OVERLOADED") return this.#retry(all);
      for (const { reject } of all) reject(error);
    }
    for (const { stopTimer } of all) stopTimer();
  }

  /** A renewal that is past its deadline must not extend the lease of a client that has left. */
  #retry(refused: readonly PendingRenewal[]): void {
    const { clock } = this.#deps;
    clock.after(RETRY_MS, () => {
      for (const renewal of refused) if (renewal.deadline > clock.now()) this.#enqueue(renewal);
    });
  }
}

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
