/**
 * Gives each member its own changing bandwidth to the location. The archive must be as current as
 * its best member could keep it, within a few intervals.
 */
import { assert } from "../../../src/lib/assert.ts";
import { BacklogRun, WRITE_BYTES_PER_MS } from "./archive-backlog.ts";

/** Bandwidths, as multiples of the write rate. At 0, an upload hangs. */
const SLOW = [0, 0.1, 0.3, 0.5, 0.8, 1.1];
const FAST = [4, 50];
const PHASES = 3;
const FEW_INTERVALS = 10;
/**
 * A member notices that its link has improved only at its next trial (`UploadTrials`). The pause
 * before that trial lasts for 8 intervals and two trials, which take 5 intervals on the slowest
 * working link. The member may then wait 2 intervals for a peer's part.
 */
const NOTICE_INTERVALS = 15;
/** The archive has to match a member with this share of the best bandwidth. */
const BANDWIDTH_SHARE = 1 / 2;
/** A member that receives a snapshot lacks the backlog, so its bandwidth could not help. */
const NO_SNAPSHOTS = { snapshotEntries: 10_000 };

export class LinksRun extends BacklogRun {
  /** The lag of an archive that the best member writes at every moment. */
  #idealLagMs = 0;
  /** The bandwidths of the members in each of the last `NOTICE_INTERVALS`. */
  #recent: (readonly number[])[] = [];

  constructor(seed: string) {
    super(`${seed}/links`, NO_SNAPSHOTS);
  }

  /** Rejects if a rule is violated. */
  override async run(): Promise<void> {
    const { random, nodes } = this;
    await this.begin(random.pick([16_000, 60_000, 200_000]), false);
    for (let left = PHASES; left > 0; left--) {
      const speeds = nodes.map(() => random.pick(random.chance(75) ? SLOW : FAST));
      if (random.chance(80)) speeds[random.below(nodes.length)] = random.pick(FAST);
      this.setSpeeds(speeds);
      if (random.chance(25)) this.inject(random.pick(["crash", "clock"]));
      await this.passChecked(random.between(15, 35));
    }
    await this.checkRestore(this.latestRevision);
  }

  /** Sets the bandwidth of each member, as a multiple of the write rate. */
  setSpeeds(speeds: readonly number[]): void {
    this.trace(`the links carry ${speeds.join(", ")} times the write rate`);
    for (const [at, { id }] of this.nodes.entries())
      this.location.links.set(id, speeds[at] * WRITE_BYTES_PER_MS);
  }

  /** Writes at a steady rate, and compares the lag with the ideal one after each interval. */
  async passChecked(intervals: number): Promise<void> {
    const { partMs } = this.settings;
    for (let left = intervals; left > 0; left--) {
      await this.pass(partMs);
      if (this.#holders > 1)
        this.sometimes.saw("a member took over from one that was still uploading");
      const archivedMs = partMs * BANDWIDTH_SHARE * this.#bestSpeed();
      this.#idealLagMs = Math.max(0, this.#idealLagMs + partMs - archivedMs);
      assert(
        this.trueLagMs <= this.#idealLagMs + FEW_INTERVALS * partMs,
        `current: the lag is ${this.trueLagMs} ms, but could be ${Math.round(this.#idealLagMs)}`,
      );
      assert(this.violations.size === 0, [...this.violations.values()].join("; "));
    }
  }

  /** The number of running members that hold a claim. */
  get #holders(): number {
    const running = this.nodes.filter(({ isUp }) => isUp);
    return running.filter(({ id }) => this.archivers.get(id).uploadClaim?.isHeld).length;
  }

  /** A member cannot know at once that its link has improved, so only a lasting speed counts. */
  #bestSpeed(): number {
    const speeds = this.nodes.map(({ id, isUp }) =>
      isUp ? this.location.links.get(id) / WRITE_BYTES_PER_MS : 0,
    );
    this.#recent = [...this.#recent, speeds].slice(-NOTICE_INTERVALS);
    const lasting = speeds.map((_, at) => Math.min(...this.#recent.map((each) => each[at])));
    return Math.max(...lasting);
  }
}
