/**
 * Checks in the background that this node can serve a linearizable read. Hearing the leader does
 * not prove that: a follower may be unable to send, or be far behind.
 */
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";

export interface ReadProbeDeps {
  /** Resolves to whether a linearizable read has succeeded within this time. */
  readonly tryRead: (timeoutMs: number) => Promise<boolean>;
  readonly leaders: Pick<LeaderWatch, "leader" | "self" | "changesSeen">;
  readonly timeouts: Pick<Timeouts, "requestMs">;
  readonly warn?: ((line: string) => void) | undefined;
}

const INTERVAL_MS = 500;
/** The interval while the probe passes under the same leader. */
const PASSING_INTERVAL_MS = 2_000;
/**
 * After a failure, this many reads in a row must each succeed in half the time. A node at the limit
 * of its capacity would otherwise flap.
 */
const RECOVERY_READS = 5;

export const READS_TIME_OUT =
  "linearizable reads time out: this node cannot reach the leader, or is far behind it";

export class ReadProbe {
  readonly #deps: ReadProbeDeps;
  #successesNeeded = 0;
  #probedLeader: LeaderWatch["leader"] = null;

  constructor(deps: ReadProbeDeps) {
    this.#deps = deps;
  }

  /**
   * A leader always passes, so that load alone cannot make all nodes unready. It steps down by
   * itself if it loses its quorum.
   */
  get isPassing(): boolean {
    return this.#successesNeeded === 0 || this.#isLeader;
  }

  get #isLeader(): boolean {
    return this.#deps.leaders.leader === this.#deps.leaders.self;
  }

  start(jobs: Jobs): void {
    const intervalMs = (): number => {
      const isSameLeader = this.#probedLeader === this.#deps.leaders.leader;
      return this.#successesNeeded === 0 && isSameLeader ? PASSING_INTERVAL_MS : INTERVAL_MS;
    };
    jobs.every("the read probe", intervalMs, () => this.run());
  }

  /** Tries one read. Calls must not overlap. */
  async run(): Promise<void> {
    const { tryRead, leaders, timeouts, warn } = this.#deps;
    const { changesSeen } = leaders;
    this.#probedLeader = leaders.leader;
    const timeoutMs = this.isPassing ? timeouts.requestMs : timeouts.requestMs / 2;
    if (this.#isLeader || (await tryRead(timeoutMs))) {
      this.#successesNeeded = Math.max(0, this.#successesNeeded - 1);
    } else if (leaders.leader === null || leaders.changesSeen !== changesSeen) {
      // The lack of a leader explains the failure, so one success is enough to recover.
      this.#successesNeeded = Math.max(1, this.#successesNeeded);
    } else {
      if (this.isPassing) warn?.(`this node is not ready, because ${READS_TIME_OUT}`);
      this.#successesNeeded = RECOVERY_READS;
    }
  }
}
