/**
 * Decides when this node's lag is so long that its clients must move to another node
 * (src/core/raft/lag.ts). Readiness, watches, waiters and `max_stale` all ask here.
 *
 * If commits or disk syncs are slow, a member that is behind waits longer before it ends watches
 * and pending lock requests. If all members are equally slow, no member counts as behind, so
 * watches stay open.
 */
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import { LagMeasures, type LagMeasuresDeps } from "./lag-measures.ts";
import type { LeaderWatch } from "./leader-watch.ts";

export interface LagMonitorDeps extends LagMeasuresDeps {
  readonly leaders: Pick<LeaderWatch, "listen" | "self">;
  readonly scheduler: Pick<Scheduler, "clock" | "defer" | "guard">;
  readonly limits: { readonly electionMs: number };
  readonly warn?: (line: string) => void;
}

const JOB = "the lag check";
const INTERVAL_MS = 500;

/** Counts a part of the lag toward the limit. */
class LagTimer {
  readonly callbacks = new Set<() => void>();
  #countedMs = 0;
  isExpired = false;

  advance(elapsedMs: number, lagMs: number, limitMs: number): void {
    this.#countedMs = Math.min(this.#countedMs + elapsedMs, lagMs);
    this.isExpired = this.#countedMs >= limitMs;
  }

  listen(run: () => void): () => void {
    this.callbacks.add(run);
    return () => void this.callbacks.delete(run);
  }
}

export class LagMonitor {
  readonly measures: LagMeasures;
  readonly #deps: LagMonitorDeps;
  /** The lag during which this process ran. A pause may have hit all members. */
  readonly #running = new LagTimer();
  /** The lag during which it also heard a leader. An outage may have hit all members too. */
  readonly #withLeader = new LagTimer();

  constructor(deps: LagMonitorDeps) {
    this.#deps = deps;
    this.measures = new LagMeasures(deps);
  }

  start(jobs: Jobs): void {
    const { scheduler, leaders } = this.#deps;
    jobs.every(JOB, INTERVAL_MS, () => scheduler.guard.contained(JOB, () => this.#check()));
    const onChange = (): void => {
      this.measures.onLeaderChange();
      this.#check();
    };
    jobs.onStop(leaders.listen(onChange));
  }

  /** For how long this node may have missed committed entries. Infinite until it has caught up. */
  get ms(): number {
    return this.measures.lagMs(this.#deps.node.status());
  }

  /** Whether the lag is so long that watches and waiters must end. */
  get isBehind(): boolean {
    return this.#running.isExpired && !this.#hasRecovered;
  }

  /** Like `isBehind`, for calls that outlast an outage: time without a leader does not count. */
  get isBehindLeader(): boolean {
    return this.#withLeader.isExpired && !this.#hasRecovered;
  }

  /** A node that has caught up serves its clients at once, without waiting for the next check. */
  get #hasRecovered(): boolean {
    return this.ms < this.#deps.timeouts.silenceMs;
  }

  /** Calls `run` once, at the next check that finds this node behind. Returns a cancel function. */
  whenBehind(run: () => void): () => void {
    return this.#running.listen(run);
  }

  /** Like `whenBehind`, for `isBehindLeader`. */
  whenBehindLeader(run: () => void): () => void {
    return this.#withLeader.listen(run);
  }

  #check(): void {
    const { node, scheduler, timeouts, limits, warn } = this.#deps;
    const status = node.status();
    const ranMs = this.measures.tick();
    this.measures.askLeader(status).catch(scheduler.guard.reporter(JOB));
    // No member is ahead of the leader, and a replaced leader soon steps down.
    const lagMs = status.role === "leader" ? 0 : this.measures.lagMs(status);
    // A node notices a failed leader after up to two election timeouts.
    const limitMs = timeouts.silenceMs + 2 * limits.electionMs + status.lagAllowanceMs;
    // A member without a vote starts no election, so it remembers a leader that has failed.
    const hasLeader = status.leader !== null && (status.lastContactMs ?? 0) < timeouts.catchUpMs;
    const wasBehind = this.#running.isExpired;
    this.#running.advance(ranMs, lagMs, limitMs);
    this.#withLeader.advance(hasLeader ? ranMs : 0, lagMs, limitMs);
    if (this.#running.isExpired && !wasBehind && Number.isFinite(lagMs))
      warn?.("this node has no leader, or is far behind it: it ends its watches and waiters");
    this.#notify(this.#running);
    this.#notify(this.#withLeader);
  }

  /** There may be thousands of callbacks, so they run through the scheduler. */
  #notify({ isExpired, callbacks }: LagTimer): void {
    if (!isExpired) return;
    for (const run of callbacks)
      this.#deps.scheduler.defer("calls on a lagging node", () => callbacks.delete(run) && run());
  }
}
