/**
 * Decides whether this node is current. Readiness, watches, waiters and `max_stale` all ask here.
 * The inputs are the lag in time (lag-measures.ts) and a regular read (read-probe.ts).
 *
 * If commits or disk syncs are slow, a member that is behind waits longer before it ends watches
 * and pending lock requests. If all members are equally slow, no member counts as behind, so
 * watches stay open.
 */
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import { LagMeasures, type LagMeasuresDeps } from "./lag-measures.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";
import { ReadProbe, type ReadProbeDeps } from "./read-probe.ts";

/**
 * How far a node is from being current. Each level includes the consequences of those before it.
 *
 * - `slow`: linearizable reads time out, so the node is not ready. All members may be that slow.
 * - `behind`: the lag is so long that watches and waiters must end.
 * - `behindLeader`: the lag is that long even without the time in which there was no leader. The
 *   calls that outlast an outage must end too.
 */
export type LagLevel = (typeof LEVELS)[number];
const LEVELS = ["current", "slow", "behind", "behindLeader"] as const;

export interface LagMonitorDeps extends LagMeasuresDeps, Pick<ReadProbeDeps, "tryRead"> {
  readonly leaders: Pick<LeaderWatch, "listen" | "self" | "leader" | "changesSeen">;
  readonly scheduler: Pick<Scheduler, "clock" | "defer" | "guard">;
  readonly limits: { readonly electionMs: number };
  readonly warn?: ((line: string) => void) | undefined;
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
  readonly #probe: ReadProbe;
  /** The lag during which this process ran. A pause may have hit all members. */
  readonly #running = new LagTimer();
  /** The lag during which it also heard a leader. An outage may have hit all members too. */
  readonly #withLeader = new LagTimer();

  constructor(deps: LagMonitorDeps) {
    this.#deps = deps;
    this.measures = new LagMeasures(deps);
    this.#probe = new ReadProbe(deps);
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

  /** Must be called when this node has caught up after its start. */
  startProbe(jobs: Jobs): void {
    this.#probe.start(jobs);
  }

  /** For how long this node may have missed committed entries. Infinite until it has caught up. */
  get ms(): number {
    return this.measures.lagMs(this.#deps.node.status());
  }

  get level(): LagLevel {
    // A node that has caught up serves its clients at once, without waiting for the next check.
    if (this.#running.isExpired && this.ms >= this.#deps.timeouts.silenceMs) {
      return this.#withLeader.isExpired ? "behindLeader" : "behind";
    }
    return this.#probe.isPassing ? "current" : "slow";
  }

  /** Whether the node is at this level, or at a worse one. */
  hasReached(level: LagLevel): boolean {
    return LEVELS.indexOf(this.level) >= LEVELS.indexOf(level);
  }

  /** Calls `run` once, at the next check that finds this level. Returns a cancel function. */
  whenReached(level: "behind" | "behindLeader", run: () => void): () => void {
    return (level === "behind" ? this.#running : this.#withLeader).listen(run);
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
