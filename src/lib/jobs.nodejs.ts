/**
 * Runs the recurring work of a node, and stops it at shutdown.
 *
 * Waking an idle process costs more than most jobs do. So a job that is due waits for Raft's next
 * tick, which calls `runDue`. The timer here fires only if no tick comes in time.
 *
 * Connections, requests and watches have their own timers. So do the event loop monitor, which
 * measures timers, and the directory lock, which offline commands also use.
 */
import type { Clock } from "./clock.ts";

/** How long a job that is due waits for a tick. */
const TICK_WAIT_MS = 150;
/** A job with a shorter interval than the usual tick's does not wait. */
const USUAL_TICK_MS = 100;

export interface Job {
  /** Runs the step now, unless its previous run is still in progress. */
  readonly run: () => void;
  readonly cancel: () => void;
}

interface Schedule {
  readonly run: () => void;
  readonly intervalMs: () => number;
  /** When the current interval began. */
  since: number;
}

export class Jobs {
  readonly #clock: Clock;
  readonly #onRun: (name: string) => void;
  readonly #schedules = new Set<Schedule>();
  readonly #stopped = new AbortController();
  readonly #stops: (() => void)[] = [];
  #stopTimer = (): void => {};

  /** `onRun` gets the name of each job that starts a run, for the event loop monitor. */
  constructor(clock: Clock, onRun: (name: string) => void = () => {}) {
    this.#clock = clock;
    this.#onRun = onRun;
  }

  /** Fires at shutdown. */
  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  /**
   * Runs `step` at this interval. If the interval is a function, each tick calls it again. Runs
   * never overlap. An exception stops the process.
   */
  every(name: string, ms: number | (() => number), step: () => void | Promise<void>): Job {
    let inFlight: Promise<void> | undefined;
    const run = (): void => {
      if (inFlight !== undefined || this.signal.aborted) return;
      this.#onRun(name);
      const result = step();
      if (result instanceof Promise) inFlight = result.finally(() => (inFlight = undefined));
    };
    const intervalMs = typeof ms === "number" ? () => ms : ms;
    const schedule = { run, intervalMs, since: this.#clock.now() };
    this.#schedules.add(schedule);
    this.#setTimer();
    return { run, cancel: () => void this.#schedules.delete(schedule) };
  }

  readonly runDue = (): void => {
    const now = this.#clock.now();
    for (const schedule of this.#schedules) {
      const ms = schedule.intervalMs();
      if (now < schedule.since + ms) continue;
      // The wait for a tick does not lower a job's rate. Runs that a pause has cost are dropped.
      schedule.since = now < schedule.since + 2 * ms ? schedule.since + ms : now;
      schedule.run();
    }
    this.#setTimer();
  };

  /** Registers the stop function of a component that schedules its own work. */
  onStop(stop: () => void): void {
    if (this.signal.aborted) stop();
    else this.#stops.push(stop);
  }

  stop(): void {
    this.#stopped.abort();
    this.#stopTimer();
    for (const stop of this.#stops.splice(0)) stop();
  }

  #setTimer(): void {
    this.#stopTimer();
    if (this.signal.aborted || this.#schedules.size === 0) return;
    let at = Number.POSITIVE_INFINITY;
    for (const schedule of this.#schedules) at = Math.min(at, deadlineOf(schedule));
    const clock = this.#clock;
    // After a pause, timers fire before sockets are read. Jobs must not judge peers before that.
    this.#stopTimer = clock.after(Math.ceil(at - clock.now()), () => clock.defer(this.runDue));
  }
}

/** When a job runs even without a tick. */
function deadlineOf({ since, intervalMs }: Schedule): number {
  const ms = intervalMs();
  return since + ms + (ms < USUAL_TICK_MS ? 0 : TICK_WAIT_MS);
}
