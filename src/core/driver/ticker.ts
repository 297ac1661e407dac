/** Decides in which turns the Raft core gets a tick, because the core has no timers. */
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Raft } from "../raft/raft.ts";

/**
 * A follower ticks when the leader's messages wake it, and its own timer waits this many intervals.
 * That is less than any election timeout, and than the gap that the core takes for a pause.
 */
const FOLLOWER_INTERVALS = 3;
/**
 * The intervals after a tick in which messages cause no further one. The jobs of a tick would delay
 * a write in progress, so the follower then waits long enough for the next heartbeat.
 */
const RECENT_INTERVALS = { idle: 0.5, writing: 1.5 } as const;

export interface TickerDeps {
  readonly raft: Raft;
  readonly runtime: Clock;
  /** Schedules a turn. */
  readonly wake: () => void;
}

export class Ticker {
  readonly #deps: TickerDeps;
  /** Null while the regular ticks are stopped. */
  #onTick: (() => void) | null = null;
  #stopTimer = (): void => {};
  #tickedAt = 0;
  #isDue = false;
  #isTimerExtended = false;
  /** The earliest extra tick that was requested. */
  #extra: { readonly time: Millis; readonly cancel: () => void } | null = null;
  #isExtraDue = false;

  constructor(deps: TickerDeps) {
    this.#deps = deps;
  }

  /** Calls `onTick` after each turn with a regular tick. */
  start(onTick: () => void): void {
    this.#onTick = onTick;
    this.#setTimer(false);
    const { raft, runtime } = this.#deps;
    // A sole member has no election timeout to wait for.
    if (raft.core.isSoleMember) this.requestAt(runtime.now());
  }

  stop(): void {
    this.#onTick = null;
    this.#stopTimer();
    this.#extra?.cancel();
  }

  requestAt(time: Millis): void {
    if (this.#extra !== null && this.#extra.time <= time) return;
    this.#extra?.cancel();
    const { runtime, wake } = this.#deps;
    const cancel = runtime.after(time - runtime.now(), () => {
      this.#extra = null;
      this.#isExtraDue = true;
      wake();
    });
    this.#extra = { time, cancel };
  }

  /**
   * Ticks if that is due. A turn calls this after its other inputs: after a pause, timers fire
   * before sockets are read, and no deadline may pass while a heartbeat waits in the queue.
   */
  step(now: Millis): void {
    const { raft, runtime } = this.#deps;
    const { heardLeaderAt, role, options, log } = raft.core;
    const hearsLeader = role.kind === "follower" && heardLeaderAt === now;
    const recentMs =
      options.tickMs * RECENT_INTERVALS[log.applied < log.lastIndex ? "writing" : "idle"];
    const isRecent = this.#isTimerExtended && now - this.#tickedAt < recentMs;
    const isRegular =
      this.#isDue ||
      (hearsLeader && !isRecent) ||
      (this.#isTimerExtended && role.kind !== "follower");
    if (isRegular || this.#isExtraDue) raft.step({ type: "tick" }, now);
    this.#isExtraDue = false;
    if (!isRegular || this.#onTick === null) return;
    this.#setTimer(hearsLeader);
    runtime.defer(this.#onTick);
  }

  #setTimer(isExtended: boolean): void {
    const { raft, runtime, wake } = this.#deps;
    this.#stopTimer();
    this.#tickedAt = runtime.now();
    this.#isDue = false;
    this.#isTimerExtended = isExtended;
    const ms = raft.core.options.tickMs * (isExtended ? FOLLOWER_INTERVALS : 1);
    this.#stopTimer = runtime.after(ms, () => {
      this.#isDue = true;
      wake();
    });
  }
}
