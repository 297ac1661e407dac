/** Notices that this node has lost the leader, so that its clients can move to another node. */
import type { Clock } from "../lib/clock.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { LeaderWatch } from "./leader-watch.ts";

export interface LeaderLossDeps {
  readonly node: { status(): Pick<RaftStatus, "lastContactMs"> };
  readonly leaders: Pick<LeaderWatch, "leader" | "listen">;
  readonly clock: Clock;
  readonly scheduler: Pick<Scheduler, "defer">;
  readonly electionMs: number;
}

/** An election takes fewer election timeouts. etcd waits for as many. */
const CUT_OFF_ELECTIONS = 3;
/** How often the contact with the leader is checked in one election timeout. */
const CHECKS_PER_ELECTION = 10;

export class LeaderLoss {
  readonly #deps: LeaderLossDeps;
  readonly #untilCutOff = new Set<() => void>();
  readonly #untilSilent = new Set<() => void>();
  #isCutOff = false;
  #isChecking = false;

  constructor(deps: LeaderLossDeps) {
    this.#deps = deps;
  }

  /** Whether this node has known no leader for longer than an election takes. */
  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /** Returns how to stop. */
  start(): () => void {
    const { leaders, clock, electionMs } = this.#deps;
    let stopTimer: (() => void) | null = null;
    const cutOff = () => {
      this.#isCutOff = true;
      this.#notify(this.#untilCutOff);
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

  /** Calls `run` once, when `isCutOff` next becomes true. Returns how to cancel that. */
  whenCutOff(run: () => void): () => void {
    this.#untilCutOff.add(run);
    return () => void this.#untilCutOff.delete(run);
  }

  /**
   * Calls `run` once, when no leader has been heard for an election timeout. That is earlier than
   * `whenCutOff`, and also happens before an ordinary election. Returns how to cancel it.
   */
  whenSilent(run: () => void): () => void {
    this.#untilSilent.add(run);
    if (!this.#isChecking) this.#checkLater(0);
    return () => void this.#untilSilent.delete(run);
  }

  /** It takes two checks in a row, as after a pause timers fire before the heartbeats are read. */
  #checkLater(silentChecks: number): void {
    const { node, leaders, clock, electionMs } = this.#deps;
    this.#isChecking = this.#untilSilent.size > 0;
    if (!this.#isChecking) return;
    clock.after(electionMs / CHECKS_PER_ELECTION, () => {
      let isSilent = false;
      try {
        isSilent = leaders.leader === null || (node.status().lastContactMs ?? 0) > electionMs;
        if (isSilent && silentChecks > 0) this.#notify(this.#untilSilent);
      } finally {
        this.#checkLater(isSilent ? silentChecks + 1 : 0);
      }
    });
  }

  /** There may be thousands, so they take turns with other work. */
  #notify(waiting: Set<() => void>): void {
    for (const run of waiting) {
      this.#deps.scheduler.defer("calls without a leader", () => waiting.delete(run) && run());
    }
  }
}
