/**
 * Measures this node's lag, and decides when its clients must move to another node
 * (docs/DESIGN-NOTES.md#lag). Readiness, watches, waiters and `max_stale` all ask here.
 */
import type { RaftNode } from "../../core/driver/node.ts";
import { Lag } from "../../core/raft/lag.ts";
import type { RaftStatus } from "../../core/raft/status.ts";
import type { Index, NodeId } from "../../core/raft/types.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { PeerCalls } from "../../net/peer/peer-calls.ts";
import { asCallError } from "./leader-calls.ts";
import type { LeaderWatch } from "./leader-watch.ts";

export interface LagMonitorDeps {
  readonly node: Pick<RaftNode<unknown>, "status" | "readIndex">;
  readonly leaders: Pick<LeaderWatch, "listen" | "self">;
  readonly calls: Pick<PeerCalls, "commitIndex">;
  readonly scheduler: Pick<Scheduler, "clock" | "defer" | "guard">;
  readonly timeouts: Timeouts;
  readonly limits: { readonly electionMs: number };
  readonly warn?: (line: string) => void;
}

const JOB = "the lag check";
const INTERVAL_MS = 500;

export class LagMonitor {
  readonly #deps: LagMonitorDeps;
  readonly #callbacks = new Set<() => void>();
  /** The lag behind the commit indexes that this node has requested from the leader. */
  readonly #requested = new Lag();
  /** Since when entries may have been committed unnoticed. Null while read probes succeed. */
  #unconfirmedSince: number | null = Number.NEGATIVE_INFINITY;
  /** The leader that has a pending request. */
  #asked: NodeId | null = null;
  /** The part of the lag during which this process ran. A pause may have hit all members. */
  #observedMs = 0;
  #checkedAt: number;
  #wasBehind = false;

  constructor(deps: LagMonitorDeps) {
    this.#deps = deps;
    this.#checkedAt = deps.scheduler.clock.now();
  }

  start(jobs: Jobs): void {
    const { scheduler, leaders } = this.#deps;
    jobs.every(JOB, INTERVAL_MS, () => scheduler.guard.contained(JOB, () => this.#check()));
    const onChange = (): void => {
      this.#asked = null;
      this.#check();
    };
    jobs.onStop(leaders.listen(onChange));
  }

  /** For how long this node may have missed committed entries. Infinite until it has caught up. */
  get ms(): number {
    return this.#lagOf(this.#deps.node.status());
  }

  /** Whether the lag is so long that watches and waiters must end. */
  get isBehind(): boolean {
    return this.#wasBehind && this.ms >= this.#deps.timeouts.silenceMs;
  }

  /** Calls `run` once, at the next check that finds this node behind. Returns a cancel function. */
  whenBehind(run: () => void): () => void {
    this.#callbacks.add(run);
    return () => void this.#callbacks.delete(run);
  }

  /** Must get each read probe, which resolves to whether this node has caught up. */
  async track(probe: Promise<boolean>): Promise<boolean> {
    this.#unconfirmedSince ??= this.#deps.scheduler.clock.now();
    const isCaughtUp = await probe;
    if (isCaughtUp) this.#unconfirmedSince = null;
    return isCaughtUp;
  }

  /** Records that this node has applied all that was committed before `time`. */
  confirm(time: number): void {
    if (this.#unconfirmedSince !== null && this.#unconfirmedSince < time)
      this.#unconfirmedSince = time;
  }

  #lagOf({ role, configuration, applied, lagMs, lastContactMs }: RaftStatus): number {
    if (role === "leader" && configuration.voters.length === 1) return lagMs;
    const { scheduler, timeouts } = this.#deps;
    const now = scheduler.clock.now();
    const unconfirmedMs = now - (this.#unconfirmedSince ?? this.#checkedAt);
    return Math.max(
      lastContactMs ?? Number.POSITIVE_INFINITY,
      lagMs,
      this.#requested.ms(now, applied),
      // A confirmation takes some time on a healthy node too.
      unconfirmedMs > timeouts.peerMs ? unconfirmedMs : 0,
    );
  }

  #check(): void {
    const { node, scheduler, timeouts, limits, warn } = this.#deps;
    const status = node.status();
    const now = scheduler.clock.now();
    const elapsedMs = now - this.#checkedAt;
    // After a pause, the heartbeats that have queued up prove nothing.
    if (elapsedMs > timeouts.peerMs) this.#unconfirmedSince ??= this.#checkedAt;
    this.#checkedAt = now;
    this.#askLeader(status).catch(scheduler.guard.reporter(JOB));
    // No member is ahead of the leader, and a replaced leader soon steps down.
    const lagMs = status.role === "leader" ? 0 : this.#lagOf(status);
    this.#observedMs = Math.min(this.#observedMs + Math.min(elapsedMs, timeouts.peerMs), lagMs);
    // A node notices a failed leader after up to two election timeouts.
    const limitMs = timeouts.silenceMs + 2 * limits.electionMs + status.lagAllowanceMs;
    const isBehind = this.#observedMs >= limitMs;
    if (isBehind && !this.#wasBehind && Number.isFinite(lagMs))
      warn?.("this node has no leader, or is far behind it: it ends its watches and waiters");
    this.#wasBehind = isBehind;
    // There may be thousands of callbacks, so they run through the scheduler.
    for (const run of isBehind ? this.#callbacks : [])
      scheduler.defer("calls on a lagging node", () => this.#callbacks.delete(run) && run());
  }

  /**
   * A read also waits if all members are slow. The leader's commit index needs no quorum, so it
   * shows whether this node is the cause.
   */
  async #askLeader({ leader, applied }: RaftStatus): Promise<void> {
    const { leaders, scheduler } = this.#deps;
    const since = this.#unconfirmedSince;
    const askedAt = scheduler.clock.now();
    if (since === null || askedAt - since < INTERVAL_MS / 2) return;
    if (leader === null || leader === this.#asked) return;
    this.#asked = leader;
    const index = await this.#commitIndexOf(leader);
    if (this.#asked === leader) this.#asked = null;
    if (index === null || this.#unconfirmedSince !== since) return;
    this.#requested.note(index, since, applied);
    // The leader runs no read probes.
    this.#unconfirmedSince = leader === leaders.self ? null : askedAt;
  }

  async #commitIndexOf(leader: NodeId): Promise<Index | null> {
    const { node, leaders, calls, timeouts } = this.#deps;
    if (leader === leaders.self) return new Promise((resolve) => node.readIndex(resolve));
    const reply = await calls.commitIndex(leader, null, timeouts.requestMs).catch(asCallError);
    return typeof reply === "number" ? reply : null;
  }
}
