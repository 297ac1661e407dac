/** Limits the concurrent calls of one kind to the leader, so that waiting requests share a call. */
import type { NodeId } from "../../core/raft/types.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Guard } from "../../lib/guard.ts";

export interface CallLimits {
  /** The limit on concurrent calls to one leader. */
  readonly callsMax: number;
  /**
   * This many concurrent calls start at once. Each further call starts at least `OVERLAP_MS` after
   * the previous one.
   */
  readonly immediateCalls: number;
}

/**
 * On a fast network, a call ends within this time, and the waiting requests share the next one. On
 * a slow network, calls overlap, so that a request does not wait for an earlier round trip.
 */
const OVERLAP_MS = 2;

export class CallSlots {
  readonly #deps: { readonly clock: Clock; readonly guard: Guard };
  readonly #limits: CallLimits;
  readonly #onFree: () => void;
  readonly #calls = new Map<NodeId, number>();
  #lastCallAt = 0;
  #hasTimer = false;

  /** `onFree` is called whenever a further call may have become possible. */
  constructor(
    deps: { readonly clock: Clock; readonly guard: Guard },
    limits: CallLimits,
    onFree: () => void,
  ) {
    this.#deps = deps;
    this.#limits = limits;
    this.#onFree = onFree;
  }

  /** Whether a call may start now. */
  isFree(leader: NodeId): boolean {
    const calls = this.#callsTo(leader);
    if (calls >= this.#limits.callsMax) return false;
    const waitMs = this.#lastCallAt + OVERLAP_MS - this.#deps.clock.now();
    if (calls < this.#limits.immediateCalls || waitMs <= 0) return true;
    this.#notifyAfter(waitMs);
    return false;
  }

  /** Counts a call until it ends. After an exception, its requests fail at their deadlines. */
  occupy(leader: NodeId, call: Promise<void>): void {
    const { clock, guard } = this.#deps;
    this.#lastCallAt = clock.now();
    this.#calls.set(leader, this.#callsTo(leader) + 1);
    const release = (): void => {
      this.#calls.set(leader, this.#callsTo(leader) - 1);
      this.#onFree();
    };
    call.finally(release).catch(guard.reporter("a call to the leader"));
  }

  #notifyAfter(ms: number): void {
    if (this.#hasTimer) return;
    this.#hasTimer = true;
    this.#deps.clock.after(ms, () => {
      this.#hasTimer = false;
      this.#onFree();
    });
  }

  #callsTo(leader: NodeId): number {
    return this.#calls.get(leader) ?? 0;
  }
}
