/**
 * The way of one kind of writes from this node to the leader. Renewals have a lane of their own, so
 * they never wait behind other writes, and neither kind can use up the limits of the other.
 */
import { WriteQueue, type WriteQueueDeps } from "./write-queue.ts";

/** Limits on the writes in progress. A longer queue would only use memory. */
export interface WriteLimits {
  readonly writesMax: number;
  /** One write can exceed this, so that a small node accepts the largest command. */
  readonly bytesMax: number;
  /** How much an idle node sends before the network has delivered any of it. */
  readonly windowBytesMin: number;
}

export interface WriteLaneDeps extends Omit<WriteQueueDeps, "windowBytesMin" | "isUrgent"> {
  readonly limits: WriteLimits;
}

export class WriteLane {
  readonly queue: WriteQueue;
  readonly #limits: WriteLimits;
  #writes = 0;
  #bytes = 0;

  constructor(deps: WriteLaneDeps, kind: "writes" | "renewals") {
    this.#limits = deps.limits;
    const { windowBytesMin } = deps.limits;
    this.queue = new WriteQueue({ ...deps, windowBytesMin, isUrgent: kind === "renewals" });
  }

  /** Counts a write until `leave` is called. Returns false if the lane is full. */
  enter(bytes: number): boolean {
    const { writesMax, bytesMax } = this.#limits;
    if (this.#writes >= writesMax || this.#bytes >= bytesMax) return false;
    this.#writes += 1;
    this.#bytes += bytes;
    return true;
  }

  leave(bytes: number): void {
    this.#writes -= 1;
    this.#bytes -= bytes;
  }
}
