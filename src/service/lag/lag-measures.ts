/**
 * Measures for how long this node may have missed committed entries (src/core/raft/lag.ts).
 * No single measure detects every fault, so the lag is the largest of four.
 */
import { asCallError } from "../../net/peer/sending/peer-link.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { Lag } from "../../core/raft/lag.ts";
import type { RaftStatus } from "../../core/raft/status.ts";
import type { Index, NodeId } from "../../core/raft/types.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";

export interface LagMeasuresDeps {
  readonly node: Pick<RaftNode<unknown>, "status" | "readIndex">;
  readonly leaders: Pick<LeaderWatch, "self">;
  readonly calls: Pick<PeerCalls, "commitIndex">;
  readonly scheduler: Pick<Scheduler, "clock">;
  readonly timeouts: Timeouts;
}

/** A read probe usually ends within this time, and the commit index is then not needed. */
const ASK_AFTER_MS = 250;

export class LagMeasures {
  readonly #deps: LagMeasuresDeps;
  /** The lag behind the commit indexes that this node has requested from the leader. */
  readonly #requested = new Lag();
  /** Since when entries may have been committed unnoticed. Null while read probes succeed. */
  #unconfirmedSince: number | null = Number.NEGATIVE_INFINITY;
  /** The leader that has a pending request. */
  #asked: NodeId | null = null;
  #tickedAt: number;

  constructor(deps: LagMeasuresDeps) {
    this.#deps = deps;
    this.#tickedAt = deps.scheduler.clock.now();
  }

  lagMs({ role, configuration, applied, lagMs, lastContactMs }: RaftStatus): number {
    // A full or hung disk: appends report commits that this node does not apply.
    const unappliedMs = lagMs;
    // Nothing is committed without the only voter.
    if (role === "leader" && configuration.voters.length === 1) return unappliedMs;

    const { scheduler, timeouts } = this.#deps;
    const now = scheduler.clock.now();
    // A partition or a lost quorum: no leader's messages arrive.
    const silentMs = lastContactMs ?? Number.POSITIVE_INFINITY;
    // A pending snapshot or lost appends: only a request shows the leader's commits.
    const unreceivedMs = this.#requested.ms(now, applied);
    // A slow or one-way link, or a pause: heartbeats arrive, but no request gets a timely response.
    const waitedMs = now - (this.#unconfirmedSince ?? this.#tickedAt);
    // A response takes some time on a healthy node too.
    const unconfirmedMs = waitedMs > timeouts.peerMs ? waitedMs : 0;
    return Math.max(unappliedMs, silentMs, unreceivedMs, unconfirmedMs);
  }

  /** Must be called regularly. Returns the time since the last call, without a long pause. */
  tick(): number {
    const { scheduler, timeouts } = this.#deps;
    const now = scheduler.clock.now();
    const elapsedMs = now - this.#tickedAt;
    // After a pause, the heartbeats that have queued up prove nothing.
    if (elapsedMs > timeouts.peerMs) this.#awaitConfirmation(this.#tickedAt);
    this.#tickedAt = now;
    return Math.min(elapsedMs, timeouts.peerMs);
  }

  /** Must get each read probe, which resolves to whether this node has caught up. */
  async track(probe: Promise<boolean>): Promise<boolean> {
    this.#awaitConfirmation(this.#deps.scheduler.clock.now());
    const isCaughtUp = await probe;
    if (isCaughtUp) this.#confirmAll();
    return isCaughtUp;
  }

  #awaitConfirmation(since: number): void {
    this.#unconfirmedSince ??= since;
  }

  /** Records that this node knows of all that was committed before `time`. */
  confirm(time: number): void {
    if (this.#unconfirmedSince !== null && this.#unconfirmedSince < time)
      this.#unconfirmedSince = time;
  }

  #confirmAll(): void {
    this.#unconfirmedSince = null;
  }

  onLeaderChange(): void {
    this.#asked = null;
  }

  /**
   * A read also waits if all members are slow. The leader's commit index needs no quorum, so it
   * shows whether this node is the cause.
   */
  async askLeader({ leader, applied }: RaftStatus): Promise<void> {
    const { leaders, scheduler } = this.#deps;
    const since = this.#unconfirmedSince;
    const askedAt = scheduler.clock.now();
    if (since === null || askedAt - since < ASK_AFTER_MS) return;
    if (leader === null || leader === this.#asked) return;
    this.#asked = leader;
    const index = await this.#commitIndexOf(leader);
    if (this.#asked === leader) this.#asked = null;
    if (index === null || this.#unconfirmedSince !== since) return;
    this.#requested.note(index, since, applied);
    // The leader runs no read probes.
    if (leader === leaders.self) this.#confirmAll();
    else this.confirm(askedAt);
  }

  async #commitIndexOf(leader: NodeId): Promise<Index | null> {
    const { node, leaders, calls, timeouts } = this.#deps;
    if (leader === leaders.self) return new Promise((resolve) => node.readIndex(resolve));
    const reply = await calls.commitIndex(leader, null, timeouts.requestMs).catch(asCallError);
    return typeof reply === "number" ? reply : null;
  }
}
