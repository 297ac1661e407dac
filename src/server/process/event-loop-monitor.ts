/**
 * Logs tasks that block the event loop, and so delay heartbeats and clients. It measures this
 * process's CPU time, so a busy or suspended machine is not reported. Some virtual machines count
 * steal time as CPU time, which can cause false reports.
 */
import { PerformanceObserver } from "node:perf_hooks";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { Histogram } from "../../lib/histogram.ts";
import type { WorkSample, LoopIteration, WorkProfiler } from "./work-profiler.ts";
import type { Log } from "./log.ts";

/** The time between two checks. A check is late if the event loop was blocked. */
const CHECK_INTERVAL_MS = 50;
/** Checks are rarer while the loop is less busy than this, because each one wakes the process. */
const IDLE_UTILIZATION = 0.05;
const IDLE_CHECK_INTERVAL_MS = 1_000;
/** No single task should take longer. The election timeout is normally several times as long. */
export const LONG_TASK_MS = 50;
/** How long the longest turn is remembered. */
const RETENTION_MS = 5 * 60_000;
/** The minimum interval between warnings, unless a turn is longer than the last one logged. */
const LOG_INTERVAL_MS = 10_000;

export interface EventLoopStall {
  readonly ms: number;
  /** The name of the longest task in the turn. */
  readonly by: string;
  /** When the turn began and ended, by `performance.now()`. */
  readonly from: number;
  readonly at: number;
}

export class EventLoopMonitor {
  readonly #profiler: WorkProfiler;
  readonly #log: Pick<Log, "warn">;
  readonly #iterationLimitMs: number;
  #longest: EventLoopStall | null = null;
  #logged: EventLoopStall | null = null;
  /** A long turn that is not reported yet, because its garbage collection time is still unknown. */
  #pending: EventLoopStall | null = null;
  #gcMs = 0;
  #iterationStartedAt = 0;
  #timer: NodeJS.Timeout | undefined;
  /** How late the checks fire, which measures the delay of all timers. */
  readonly delay = new Histogram(1);

  constructor(turns: WorkProfiler, log: Pick<Log, "warn">, electionMs: number) {
    this.#profiler = turns;
    this.#log = log;
    this.#iterationLimitMs = Math.max(LONG_TASK_MS, electionMs / 2);
  }

  /** The longest turn of the last few minutes, or null if there was no long turn. */
  get longest(): EventLoopStall | null {
    const longest = this.#longest;
    return longest !== null && performance.now() - longest.at < RETENTION_MS ? longest : null;
  }

  /** Starts monitoring. Returns a function that stops it. */
  start(): () => void {
    const observer = new PerformanceObserver((list) => {
      for (const { duration } of list.getEntries()) this.#gcMs += duration;
    });
    observer.observe({ entryTypes: ["gc"] });
    this.#profiler.endIteration();
    this.#profiler.begin("the start");
    this.#iterationStartedAt = performance.now();
    const stopRounds = inEachIteration(() => this.#endIteration());
    this.#scheduleCheck(CHECK_INTERVAL_MS);
    return () => {
      clearTimeout(this.#timer);
      stopRounds();
      observer.disconnect();
    };
  }

  #scheduleCheck(intervalMs: number): void {
    const [start, before] = [performance.now(), performance.eventLoopUtilization()];
    this.#timer = setTimeout(() => {
      const now = performance.now();
      this.delay.observe(now, Math.max(0, now - start - intervalMs));
      this.#settle(now);
      const { utilization } = performance.eventLoopUtilization(before);
      const isIdle = utilization < IDLE_UTILIZATION && this.#pending === null;
      this.#scheduleCheck(isIdle ? IDLE_CHECK_INTERVAL_MS : CHECK_INTERVAL_MS);
    }, intervalMs);
  }

  #endIteration(): void {
    const held = this.#blockingTask(this.#profiler.endIteration());
    const from = this.#iterationStartedAt;
    this.#iterationStartedAt = performance.now();
    if (held === null || held.ms <= (this.#pending?.ms ?? 0)) return;
    this.#pending = { ms: Math.round(held.ms), by: held.what, from, at: this.#iterationStartedAt };
  }

  /**
   * Returns the task that blocked this iteration, if any. Many small tasks, as after a machine
   * pause, also count if together they take half of the election timeout.
   */
  #blockingTask({ ms, longest }: LoopIteration): WorkSample | null {
    if (longest.ms >= LONG_TASK_MS) return longest;
    return ms >= this.#iterationLimitMs
      ? { what: `many tasks at once, such as ${longest.what}`, ms }
      : null;
  }

  #settle(now: number): void {
    const [open, collectingMs] = [this.#pending, this.#gcMs];
    // The performance observer reports a garbage collection only in a later iteration.
    if (open !== null && now - open.at < CHECK_INTERVAL_MS) return;
    this.#pending = null;
    this.#gcMs = 0;
    if (open === null) return;
    const turn = collectingMs > open.ms / 2 ? { ...open, by: "garbage collection" } : open;
    if (turn.ms >= (this.longest?.ms ?? 0)) this.#longest = turn;
    this.#report(turn);
  }

  #report(turn: EventLoopStall): void {
    const last = this.#logged;
    if (last !== null && turn.ms <= last.ms && turn.at - last.at < LOG_INTERVAL_MS) return;
    this.#logged = turn;
    const { ms, by, from, at } = turn;
    // The warning is logged after the turn, so include the turn's own time for correlation.
    const during = [from, at].map((time) => new Date(Date.now() - performance.now() + time));
    const line = `the event loop was blocked for ${ms} ms by ${by}: heartbeats and clients waited`;
    this.#log.warn({ during }, line);
  }
}

/**
 * Calls `run` in each event loop iteration without waking an idle process. Returns a stop function.
 */
function inEachIteration(run: () => void): () => void {
  const again = () => {
    run();
    next = setImmediate(again).unref();
  };
  let next = setImmediate(again).unref();
  return () => clearImmediate(next);
}

/** The CPU time of the main thread, or of all threads before Node.js 23.9. */
export function cpuTimeMs(): number {
  const { threadCpuUsage } = process as Partial<Pick<NodeJS.Process, "threadCpuUsage">>;
  const usage = unlessRefused(() => threadCpuUsage?.() ?? process.cpuUsage());
  return usage === null ? 0 : (usage.user + usage.system) / 1_000;
}
