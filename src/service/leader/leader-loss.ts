/** Detects that this node has lost the leader, so that its clients can move to another node. */
import type { Clock } from "../../lib/clock.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import type { RaftStatus } from "../../core/raft/status.ts";
import type { LeaderWatch } from "./leader-watch.ts";

export interface LeaderLossDeps {
  readonly node: { status(): Pick<RaftStatus, "lastContactMs"> };
  readonly leaders: Pick<LeaderWatch, "leader" | "listen">;
  readonly clock: Clock;
  readonly scheduler: Pick<Scheduler, "defer">;
  readonly electionMs: number;
}

/** The node counts as cut off after this many election timeouts without a leader, as in etcd. */
const CUT_OFF_ELECTIONS = 3;
/** How many times per election timeout the leader contact is checked. */
const CHECKS_PER_ELECTION = 10;

export class LeaderLoss {
  readonly #deps: LeaderLossDeps;
  readonly #cutOffCallbacks = new Set<() => void>();
  readonly #silenceCallbacks = new Set<() => void>();
  #isCutOff = false;
  #isChecking = false;

  constructor(deps: LeaderLossDeps) {
    this.#deps = deps;
  }

  /** Whether this node has had no leader for longer than a normal election takes. */
  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /** Returns a function that stops the detection. */
  start(): () => void {
    const { leaders, clock, electionMs } = this.#deps;
    let stopTimer: (() => void) | null = null;
    const cutOff = () => {
      this.#isCutOff = true;
      this.#notify(this.#cutOffCallbacks);
    };
    const update = () => {
      if (leaders.leader === null) {
        stopTimer ??= clock.after(CUT_OFF_ELECTIONS * electionMs, cutOff);
        return;
      }
      stopTimer?.();
      stopTimer = null;
      this.#isCutOff = false;
    };
    update();
    const stopListening = leaders.listen(update);
    return () => {
      stopListening();
      stopTimer?.();
    };
  }

  /** Calls `run` once, when `isCutOff` next becomes true. Returns a cancel function. */
  whenCutOff(run: () => void): () => void {
    this.#cutOffCallbacks.add(run);
    return () => void this.#cutOffCallbacks.delete(run);
  }

  /**
   * Calls `run` once, when no leader message has arrived for an election timeout. This fires
   * earlier than `whenCutOff`, and also before a normal election. A planned handover is shorter,
   * although no leader is known during it. Returns a cancel function.
   */
  whenSilent(run: () => void): () => void {
    this.#silenceCallbacks.add(run);
    if (!this.#isChecking) this.#checkLater(0);
    return () => void this.#silenceCallbacks.delete(run);
  }

  /** Requires two failed checks in a row: after a pause, timers fire before heartbeats are read. */
  #checkLater(silentChecks: number): void {
    const { node, clock, electionMs } = this.#deps;
    this.#isChecking = this.#silenceCallbacks.size > 0;
    if (!this.#isChecking) return;
    clock.after(electionMs / CHECKS_PER_ELECTION, () => {
      let isSilent = false;
      try {
        isSilent = (node.status().lastContactMs ?? Number.POSITIVE_INFINITY) > electionMs;
        if (isSilent && silentChecks > 0) this.#notify(this.#silenceCallbacks);
      } finally {
        this.#checkLater(isSilent ? silentChecks + 1 : 0);
      }
    });
  }

  /** There may be thousands of callbacks, so they run through the scheduler. */
  #notify(waiting: Set<() => void>): void {
    for (const run of waiting) {
      this.#deps.scheduler.defer("calls without a leader", () => waiting.delete(run) && run());
    }
  }
}
