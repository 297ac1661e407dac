/** Sends a request to the leader: waits until one is known, and asks again if it was refused. */
import type { Clock, Millis } from "../lib/clock.ts";
import type { NodeId } from "../raft/types.ts";
import type { LeaderWatch } from "./leader-watch.ts";

/** The pause after a refusal, as the other nodes may not know a new leader yet. */
const RETRY_MS = 25;

export interface LeaderRequestDeps {
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
}

export interface LeaderRequestSteps {
  /** Must ask the leader, and then call `retry` or `end` of the request. */
  ask(leader: NodeId): void;
  /** Called at the deadline. Then the request ends. */
  onDeadline(): void;
  /** Called when the cluster has removed this node, which then learns of no more commits. */
  onRemoved?(): void;
  /** Called when a step has thrown, and the request has ended for that reason. */
  onError(error: unknown): void;
}

/** Call `attempt` to begin. */
export class LeaderRequest {
  readonly #deps: LeaderRequestDeps;
  readonly #steps: LeaderRequestSteps;
  readonly #stopTimer: () => void;
  readonly #stopListening: () => void;
  #stopRetry = nothing;
  #state: "waiting" | "asked" | "ended" = "waiting";

  constructor(deps: LeaderRequestDeps, deadline: Millis, steps: LeaderRequestSteps) {
    const { leaders, clock } = deps;
    this.#deps = deps;
    this.#steps = steps;
    this.#stopListening = leaders.listen(() => {
      if (this.#state === "waiting") this.attempt();
      else if (leaders.isRemoved) steps.onRemoved?.();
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

  /** No leader has the request: none was asked, or all have refused. */
  get isWaiting(): boolean {
    return this.#state === "waiting";
  }

  get isEnded(): boolean {
    return this.#state === "ended";
  }

  /** Asks the leader, or waits until one is known. */
  attempt(): void {
    const { leader, isRemoved } = this.#deps.leaders;
    this.#stopRetry();
    this.#state = "waiting";
    if (isRemoved && this.#steps.onRemoved !== undefined) return this.#steps.onRemoved();
    if (leader === null) return;
    this.#state = "asked";
    try {
      this.#steps.ask(leader);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Ends the request with an unexpected exception. Throws it if the request has ended before. */
  fail(error: unknown): void {
    if (this.isEnded) throw error;
    this.end();
    this.#steps.onError(error);
  }

  /** Asks again after a pause, or when the leader changes. */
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

function nothing(): void {}
