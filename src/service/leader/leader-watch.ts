/** Tracks the current leader, and notifies listeners when it changes. */
import { type Guard, UNGUARDED } from "../../lib/guard.ts";
import { TransientSet } from "../../lib/transient-map.ts";
import type { RaftStatus } from "../../core/raft/status.ts";
import type { NodeId, Term } from "../../core/raft/types.ts";

export type Leadership = Pick<RaftStatus, "term" | "role" | "leader">;

/**
 * Caches the current leader, because every response names it and the node's `status()` is too slow
 * for that. It is created before the node, whose `onChange` must call `update`.
 */
export class LeaderWatch {
  readonly self: NodeId;
  #now: Leadership = { term: 0 as Term, role: "follower", leader: null };
  #isRemoved = false;
  #changesSeen = 0;
  readonly #listeners = new TransientSet<() => void>();
  readonly #guard: Guard;

  constructor(self: NodeId, guard = UNGUARDED) {
    this.#guard = guard;
    this.self = self;
  }

  get now(): Leadership {
    return this.#now;
  }

  /** Null if no leader is known. */
  get leader(): NodeId | null {
    return this.#now.leader;
  }

  /** The number of leader changes seen, including from no leader to a leader. */
  get changesSeen(): number {
    return this.#changesSeen;
  }

  update({ term, role, leader }: Leadership): void {
    if (leader !== null && leader !== this.#now.leader) this.#changesSeen += 1;
    this.#now = { term, role, leader };
    this.#notify();
  }

  /** Whether this node was removed from the cluster. */
  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  /** Must be called when this node is removed from the cluster. Ends pending requests. */
  remove(): void {
    this.#isRemoved = true;
    this.#notify();
  }

  /** Calls `listener` after every change, and on removal. Returns a function that unsubscribes. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /** A listener added during a notification is first called at the next change. */
  #notify(): void {
    const listeners = [...this.#listeners];
    for (const listener of listeners) {
      if (this.#listeners.has(listener)) this.#guard.contained("a request to the leader", listener);
    }
  }
}
