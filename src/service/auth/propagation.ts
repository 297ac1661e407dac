/**
 * Waits until the other members have applied a permission change or a compaction. Each node checks
 * stale reads and watches against its own state, so the change takes effect only where it has been
 * applied.
 */
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Guard } from "../../lib/guard.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { membersOf } from "../../core/raft/membership.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";

export interface PropagationDeps {
  readonly node: Pick<RaftNode<unknown>, "currentMembers">;
  readonly leaders: Pick<LeaderWatch, "self">;
  readonly calls: Pick<PeerCalls, "catchUp">;
  readonly clock: Clock;
  readonly guard: Guard;
  readonly timeouts: Pick<Timeouts, "catchUpMs">;
}

/**
 * The wait for a member that was unreachable last time, or that fails the call. It exceeds the
 * leader's delay in sending a commit index.
 */
export const SHORT_PROPAGATION_MS = 100;

export class Propagation {
  readonly #deps: PropagationDeps;
  /** The members that have not confirmed the last change. */
  readonly #lagging = new Set<NodeId>();

  constructor(deps: PropagationDeps) {
    this.#deps = deps;
  }

  /**
   * Resolves when all reachable members have applied everything committed so far, and well before
   * the deadline. Never rejects, because the change is already committed.
   */
  async complete(deadline: Millis, waitMsMax = this.#deps.timeouts.catchUpMs): Promise<void> {
    const { node, leaders, clock } = this.#deps;
    const others = membersOf(node.currentMembers().configuration).filter(
      (id) => id !== leaders.self,
    );
    for (const id of this.#lagging) if (!others.includes(id)) this.#lagging.delete(id);
    const waitMs = Math.min(waitMsMax, (deadline - clock.now()) / 2);
    await Promise.all(others.map((id) => this.#waitFor(id, waitMs)));
  }

  async #waitFor(id: NodeId, waitMs: number): Promise<void> {
    const { calls, clock, guard } = this.#deps;
    const ended = Promise.withResolvers<void>();
    const timers: (() => void)[] = [];
    const endAfter = (ms: number) => void timers.push(clock.after(ms, ended.resolve));
    endAfter(this.#lagging.has(id) ? Math.min(waitMs, SHORT_PROPAGATION_MS) : waitMs);
    // The call keeps running after the short wait, so that a member that recovers leaves
    // `#lagging`.
    const confirm = async () => {
      const reply = await calls.catchUp(id, null, this.#deps.timeouts.catchUpMs).catch(asCallError);
      if (reply === true) this.#lagging.delete(id);
      else if (!(reply instanceof PeerCallError) || reply.sent) this.#lagging.add(id);
      if (reply === true) ended.resolve();
      else endAfter(SHORT_PROPAGATION_MS);
    };
    confirm().catch(guard.reporter("a change of rights"));
    await ended.promise;
    for (const stop of timers) stop();
  }
}
