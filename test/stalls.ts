/**
 * Finds the times at which the host of a virtual machine has stopped one of its processors. Linux
 * counts them as steal time, but some kernels also add them to the processor time of the thread
 * that was running: a loop of microseconds was charged 100 ms, several times a minute.
 */
import { existsSync, readFileSync } from "node:fs";
import { PIECE_MS, processorMs } from "../src/server/long-turns.ts";

const STAT = "/proc/stat";
/** The unit of that file. */
const TICK_MS = 10;
/** Less steal time between two samples is the sum of many short waits, which nobody is charged. */
const STALL_MS_MIN = 30;
/** The same as a share of the time between the samples, for those that come late. */
const STALL_SHARE_MIN = 0.1;
const SAMPLE_MS = 50;
/** The kernel counts steal time with one of its next ticks. */
const COUNTED_MS = 20;

/** A processor stood still for `ms`, which was counted between `from` and `to`. */
interface Stall {
  readonly from: number;
  readonly to: number;
  readonly ms: number;
}

/** The stalls that samples of `/proc/stat` show. Times are those of `Date.now()`. */
export class Stalls {
  readonly #stalls: Stall[] = [];
  #stolenMs: readonly number[] = [];
  sampledAt = 0;

  /** Takes a sample. Without that file, no stall is ever found. */
  sample(stat = existsSync(STAT) ? readFileSync(STAT, "latin1") : "", now = Date.now()): void {
    const lines = stat.matchAll(/^cpu\d+(?: \d+){7} (\d+)/gm);
    const stolenMs = [...lines].map(([, ticks]) => TICK_MS * Number(ticks));
    const ms = Math.max(...stolenMs.map((sum, cpu) => sum - (this.#stolenMs[cpu] ?? sum)));
    const msMin = Math.max(STALL_MS_MIN, STALL_SHARE_MIN * (now - this.sampledAt));
    if (ms >= msMin) this.#stalls.push({ from: this.sampledAt, to: now, ms });
    this.#stolenMs = stolenMs;
    this.sampledAt = now;
  }

  /** The milliseconds of the longest stall in this time; 0: there was no stall. */
  longest(from: number, to: number): number {
    const during = this.#stalls.filter((stall) => stall.to > from && stall.from <= to);
    return Math.max(0, ...during.map(({ ms }) => ms));
  }

  /** Whether this line of a node's log is about a turn that was long only because of a stall. */
  explain({ msg, during }: { readonly msg: string; readonly during?: readonly string[] }): boolean {
    const [from, to] = during?.map((time) => Date.parse(time)) ?? [];
    if (from === undefined || to === undefined) return false;
    if (this.sampledAt < to + COUNTED_MS) this.sample();
    const ms = Number(/held for (\d+) ms/.exec(msg)?.[1]);
    return ms - this.longest(from, to + COUNTED_MS) < PIECE_MS;
  }
}

/** The stalls of this machine, since this module was loaded. */
export const stalls = new Stalls();
stalls.sample();
setInterval(() => stalls.sample(), SAMPLE_MS).unref();

/** Runs `step`. Returns its processor time in milliseconds, less a stall that fell into it. */
export function workMs(step: () => void): number {
  if (Date.now() - stalls.sampledAt >= SAMPLE_MS) stalls.sample();
  const [from, before] = [Date.now(), processorMs()];
  step();
  const ms = processorMs() - before;
  if (ms < TICK_MS) return ms;
  // An idle processor has no ticks, so this wait must be busy.
  for (const until = performance.now() + COUNTED_MS; performance.now() < until; );
  stalls.sample();
  return Math.max(0, ms - stalls.longest(from, stalls.sampledAt));
}
