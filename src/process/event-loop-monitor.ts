/**
 * Logs what blocked the event loop for long, as heartbeats and clients wait meanwhile. Only the
 * processor time of this process counts, and not that of a busy or sleeping machine. Some virtual
 * machines add their steal time to it, which a process cannot tell from its own work.
 */
import { PerformanceObserver } from "node:perf_hooks";
import { Histogram } from "../lib/histogram.ts";
import type { WorkSample, LoopIteration, WorkProfiler } from "../lib/work-profiler.ts";
import type { Log } from "./log.ts";

/** The time between two checks. A check is late if the event loop was blocked. */
const LOOK_MS = 50;
/** No piece of work should take longer. The shortest election timeout is a few times as long. */
export const PIECE_MS = 50;
/** How long the longest turn is remembered. */
const KEPT_MS = 5 * 60_000;
/** The time between two lines in the log, unless a turn was longer than the one before. */
const PAUSE_MS = 10_000;

export interface LongTurn {
  readonly ms: number;
  /** The longest piece of work in the turn. */
  readonly by: string;
  /** When the turn began and ended, by `performance.now()`. */
  readonly from: number;
  readonly at: number;
}

export class LongTurns {
  readonly #turns: WorkProfiler;
  readonly #log: Pick<Log, "warn">;
  readonly #roundMs: number;
  #longest: LongTurn | null = null;
  #logged: LongTurn | null = null;
  /** A long turn, until it is known how much of its time was garbage collection. */
  #open: LongTurn | null = null;
  #collectingMs = 0;
  #roundAt = 0;
  /** How late the checks are, and so all timers. */
  readonly delay = new Histogram(1);

  constructor(turns: WorkProfiler, log: Pick<Log, "warn">, electionMs: number) {
    this.#turns = turns;
    this.#log = log;
    this.#roundMs = Math.max(PIECE_MS, electionMs / 2);
  }

  /** The longest turn of the last minutes. Null: none was long. */
  get longest(): LongTurn | null {
    const longest = this.#longest;
    return longest !== null && performance.now() - longest.at < KEPT_MS ? longest : null;
  }

  /** Starts the checks. Returns how to stop them. */
  start(): () => void {
    const observer = new PerformanceObserver((list) => {
      for (const { duration } of list.getEntries()) this.#collectingMs += duration;
    });
    observer.observe({ entryTypes: ["gc"] });
    this.#turns.endIteration();
    this.#turns.begin("the start");
    this.#roundAt = performance.now();
    const stopRounds = inEachIteration(() => this.#endRound());
    let last = performance.now();
    const timer = setInterval(() => {
      const now = performance.now();
      this.delay.observe(now, Math.max(0, now - last - LOOK_MS));
      last = now;
      this.#settle(now);
    }, LOOK_MS);
    return () => {
      clearInterval(timer);
      stopRounds();
      observer.disconnect();
    };
  }

  #endRound(): void {
    const held = this.#heldBy(this.#turns.endIteration());
    const from = this.#roundAt;
    this.#roundAt = performance.now();
    if (held === null || held.ms <= (this.#open?.ms ?? 0)) return;
    this.#open = { ms: Math.round(held.ms), by: held.what, from, at: this.#roundAt };
  }

  /**
   * Many small pieces in one turn, such as after a pause of the machine, delay heartbeats too. They
   * may take half of the election timeout. The other half is for the network.
   */
  #heldBy({ ms, longest }: LoopIteration): WorkSample | null {
    if (longest.ms >= PIECE_MS) return longest;
    return ms >= this.#roundMs ? { what: `many tasks at once, such as ${longest.what}`, ms } : null;
  }

  #settle(now: number): void {
    const [open, collectingMs] = [this.#open, this.#collectingMs];
    // The observer hears of a collection only in the next iterations.
    if (open !== null && now - open.at < LOOK_MS) return;
    this.#open = null;
    this.#collectingMs = 0;
    if (open === null) return;
    const turn = collectingMs > open.ms / 2 ? { ...open, by: "garbage collection" } : open;
    if (turn.ms >= (this.longest?.ms ?? 0)) this.#longest = turn;
    this.#report(turn);
  }

  #report(turn: LongTurn): void {
    const last = this.#logged;
    if (last !== null && turn.ms <= last.ms && turn.at - last.at < PAUSE_MS) return;
    this.#logged = turn;
    const { ms, by, from, at } = turn;
    // The line comes later than the turn, and operators compare its time with that of other events.
    const during = [from, at].map((time) => new Date(Date.now() - performance.now() + time));
    const line = `the event loop was blocked for ${ms} ms by ${by}: heartbeats and clients waited`;
    this.#log.warn({ during }, line);
  }
}

/** Returns how to stop the calls. An unreferenced immediate wakes no idle process. */
function inEachIteration(run: () => void): () => void {
  const again = () => {
    run();
    next = setImmediate(again).unref();
  };
  let next = setImmediate(again).unref();
  return () => clearImmediate(next);
}

/** The processor time of the event loop. Before Node.js 23.9, that of all threads. */
export function processorMs(): number {
  const { threadCpuUsage } = process as Partial<Pick<NodeJS.Process, "threadCpuUsage">>;
  const { user, system } = threadCpuUsage?.() ?? process.cpuUsage();
  return (user + system) / 1_000;
}
