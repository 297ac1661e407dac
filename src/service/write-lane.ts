/**
 * The way of one kind of writes from this node to the leader. Renewals have a lane of their own, so
 * they never wait behind other writes, and neither kind can use up the limits of the other.
 */
import type { Backlog } from "../core/driver/backlog.ts";
import { asCallError } from "../net/peer/sending/peer-link.ts";
import {
  forwardCalls,
  type ForwardResult,
  type LeaderCalls,
  type LeaderCallsDeps,
} from "./cluster/leader-calls.ts";
import { WriteQueue, type WriteQueueDeps } from "./write-queue.ts";

/** Limits on the writes in progress. A longer queue would only use memory. */
export interface WriteLimits {
  readonly writesMax: number;
  /** One write can exceed this, so that a small node accepts the largest command. */
  readonly bytesMax: number;
  /** How much an idle node sends before the network has delivered any of it. */
  readonly windowBytesMin: number;
}

export interface WriteLaneDeps extends LeaderCallsDeps, Pick<WriteQueueDeps, "timeouts"> {
  readonly backlog: Pick<Backlog, "deliveredIndex" | "onLateWrites">;
  readonly limits: WriteLimits;
}

export class WriteLane {
  /** Whether the leader may use its reserve for these writes. */
  readonly isUrgent: boolean;
  readonly queue: WriteQueue;
  readonly forwarding: Pick<LeaderCalls<Uint8Array, ForwardResult>, "submit">;
  readonly #deps: WriteLaneDeps;
  #writes = 0;
  #bytes = 0;

  constructor(deps: WriteLaneDeps, kind: "writes" | "renewals") {
    this.#deps = deps;
    this.isUrgent = kind === "renewals";
    const { windowBytesMin } = deps.limits;
    this.queue = new WriteQueue({ ...deps, windowBytesMin, onLate: () => this.#reportLate() });
    this.forwarding = forwardCalls(deps);
  }

  /** Counts a write until `leave` is called. Returns false if the lane is full. */
  enter(bytes: number): boolean {
    const { writesMax, bytesMax } = this.#deps.limits;
    if (this.#writes >= writesMax || this.#bytes >= bytesMax) return false;
    this.#writes += 1;
    this.#bytes += bytes;
    return true;
  }

  leave(bytes: number): void {
    this.#writes -= 1;
    this.#bytes -= bytes;
  }

  /**
   * The leader cannot see waiting writes, but needs them to judge its link. A follower reports them
   * by forwarding an empty batch.
   */
  #reportLate(): void {
    const { leaders, backlog, calls, callTimeoutMs, guard } = this.#deps;
    const { leader, self } = leaders;
    if (leader === self) return backlog.onLateWrites(self);
    if (leader === null) return;
    const reported = calls.forward(leader, [], callTimeoutMs).catch(asCallError);
    reported.catch(guard.reporter("a call to the leader"));
  }
}
