/**
 * Measures this node's lag, and decides when its clients must move to another node
 * (docs/DESIGN-NOTES.md#lag). Readiness, watches, waiters and `max_stale` all ask here.
 */
import { Lag } from "../../core/raft/lag.ts";
import type { RaftStatus } from "../../core/raft/status.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { PeerCalls } from "../../net/peer/peer-calls.ts";
import { asCallError } from "./leader-calls.ts";

export interface LagMonitorDeps {
  readonly node: { status(): RaftStatus };
  readonly calls: Pick<PeerCalls, "commitIndex">;
  readonly scheduler: Pick<Scheduler, "clock" | "defer" | "guard">;
  readonly timeouts: Timeouts;
  readonly limits: { readonly electionMs: number };
  readonly warn?: (line: string) => void;
}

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
  #checkedAt = Number.POSITIVE_INFINITY;
  #wasBehind = false;

  constructor(deps: LagMonitorDeps) {
    this.#deps = deps;
  }

  start(jobs: Jobs): void {
    const { guard } = this.#deps.scheduler;
    const what = "the lag check";
    jobs.every(what, INTERVAL_MS, () => guard.contained(what, () => this.#check()));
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

  #lagOf({ role, applied, lagMs, lastContactMs }: RaftStatus): number {
    const { scheduler, timeouts } = this.#deps;
    const now = scheduler.clock.now();
    const unconfirmedMs = role === "leader" ? 0 : now - (this.#unconfirmedSince ?? this.#checkedAt);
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
    // After a pause, the heartbeats that have queued up prove nothing.
    if (now - this.#checkedAt > timeouts.peerMs) this.#unconfirmedSince ??= this.#checkedAt;
    this.#checkedAt = now;
    if (status.role === "leader") this.#unconfirmedSince = null;
    else this.#askLeader(status).catch(scheduler.guard.reporter("the lag check"));
    this.#observedMs = Math.min(this.#observedMs + INTERVAL_MS, this.#lagOf(status));
    // A node notices a failed leader after up to two election timeouts.
    const limitMs = timeouts.silenceMs + 2 * limits.electionMs + status.lagAllowanceMs;
    const isBehind = this.#observedMs >= limitMs;
    if (isBehind && !this.#wasBehind && status.leader !== null)
      warn?.("this node is far behind the leader, and ends its watches until it has caught up");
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
    const { calls, scheduler, timeouts } = this.#deps;
    const since = this.#unconfirmedSince;
    const askedAt = scheduler.clock.now();
    if (since === null || askedAt - since < INTERVAL_MS / 2) return;
    if (leader === null || leader === this.#asked) return;
    this.#asked = leader;
    const index = await calls.commitIndex(leader, null, timeouts.requestMs).catch(asCallError);
    if (this.#asked === leader) this.#asked = null;
    if (typeof index !== "number" || this.#unconfirmedSince !== since) return;
    this.#requested.note(index, since, applied);
    this.#unconfirmedSince = askedAt;
  }
}
