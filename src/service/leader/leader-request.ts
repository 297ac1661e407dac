/** Sends a request to the leader. Waits until a leader is known, and retries after a rejection. */
import type { Clock, Millis } from "../../lib/clock.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { LeaderWatch } from "./leader-watch.ts";

/** The retry delay. After an election, other nodes need a moment to learn the new leader. */
export const RETRY_MS = 25;

export interface LeaderRequestDeps {
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
}

export interface LeaderRequestSteps {
  /** Must send the request to the leader, and later call the request's `retry` or `end`. */
  send(leader: NodeId): void;
  /** Called when a new leader is known, but the request is still with an earlier one. */
  onNewLeader?(): void;
  /** Called at the deadline, just before the request ends. */
  onDeadline(): void;
  /** Called when this node is removed from the cluster, after which it sees no more commits. */
  onRemoved?(): void;
  /** Called when a step has thrown, which ends the request. */
  onError(error: unknown): void;
}

/** One request to the leader, with its retries. Call `attempt` to start it. */
export class LeaderRequest {
  readonly #deps: LeaderRequestDeps;
  readonly #steps: LeaderRequestSteps;
  readonly #stopTimer: () => void;
  readonly #stopListening: () => void;
  #stopRetry = noop;
  /** The leader of the latest attempt. */
  #asked: NodeId | null = null;
  #state: "waiting" | "asked" | "ended" = "waiting";

  constructor(deps: LeaderRequestDeps, deadline: Millis, steps: LeaderRequestSteps) {
    const { leaders, clock } = deps;
    this.#deps = deps;
    this.#steps = steps;
    this.#stopListening = leaders.listen(() => {
      if (this.#state === "waiting") this.attempt();
      else if (leaders.isRemoved) steps.onRemoved?.();
      else if (leaders.leader !== null && leaders.leader !== this.#asked) steps.onNewLeader?.();
    });
    this.#stopTimer = clock.after(deadline - clock.now(), () => {
      try {
        steps.onDeadline();
      } catch (error) {
        this.fail(error);
      }
      this.end();
    });
  }

  /** True if no leader has the request: it was not sent yet, or every attempt was rejected. */
  get isWaiting(): boolean {
    return this.#state === "waiting";
  }

  get isEnded(): boolean {
    return this.#state === "ended";
  }

  /** Sends the request to the leader, or waits until one is known. */
  attempt(): void {
    const { leader, isRemoved } = this.#deps.leaders;
    this.#stopRetry();
    this.#state = "waiting";
    if (isRemoved && this.#steps.onRemoved !== undefined) return this.#steps.onRemoved();
    if (leader === null) return;
    this.#state = "asked";
    this.#asked = leader;
    try {
      this.#steps.send(leader);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Ends the request with an unexpected error. Rethrows the error if the request already ended. */
  fail(error: unknown): void {
    if (this.isEnded) throw error;
    this.end();
    this.#steps.onError(error);
  }

  /** Retries after a delay, or as soon as the leader changes. */
  retry(afterMs = RETRY_MS): void {
    if (this.isEnded) return;
    this.#state = "waiting";
    this.#stopRetry = this.#deps.clock.after(afterMs, () => this.attempt());
  }

  end(): void {
    this.#state = "ended";
    this.#stopTimer();
    this.#stopRetry();
    this.#stopListening();
  }
}

function noop(): void {}
