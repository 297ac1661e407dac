/**
 * A member's lag is the age of the oldest committed entry that it lacks. A slow cluster commits
 * late, so only a member that is slower than the quorum has a lag.
 *
 * The limits for watches and membership changes grow by four times the duration of the last commit
 * or write, up to 20 election timeouts.
 */

/** Samples are this share of the lag apart, so their number grows only with its logarithm. */
const RESOLUTION = 1 / 16;

/** In both methods, `reached` is the last index that the member has. */
export class Lag {
  private readonly samples: { index: number; readonly at: number }[] = [];

  /** Records that the entries up to `index` count as committed since `at`. */
  note(index: number, at: number, reached: number): void {
    const { samples } = this;
    while (samples[0] !== undefined && samples[0].index <= reached) samples.shift();
    const last = samples.at(-1);
    if (index <= (last?.index ?? reached)) return;
    const isNear = last !== undefined && at - last.at < this.ms(at, reached) * RESOLUTION;
    if (isNear) last.index = index;
    else samples.push({ index, at });
  }

  ms(now: number, reached: number): number {
    const oldest = this.samples.find(({ index }) => index > reached);
    return oldest === undefined ? 0 : now - oldest.at;
  }
}
