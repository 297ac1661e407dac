/** Runs the background jobs of a node, and stops all of them at shutdown. */
import { nodeClock } from "./clock.nodejs.ts";

export interface Job {
  /** Runs the step now, unless its previous run is still in progress. */
  readonly run: () => void;
  readonly cancel: () => void;
}

export class Jobs {
  readonly #stopped = new AbortController();
  readonly #stops: (() => void)[] = [];
  readonly #onRun: (name: string) => void;

  /** `onRun` gets the name of each job that starts a run, for the event loop monitor. */
  constructor(onRun: (name: string) => void = () => {}) {
    this.#onRun = onRun;
  }

  /** Fires at shutdown. */
  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  /** Runs `step` at this interval. Runs never overlap. An exception stops the process. */
  every(name: string, intervalMs: number, step: () => void | Promise<void>): Job {
    let inFlight: Promise<void> | undefined;
    const run = (): void => {
      if (inFlight !== undefined || this.signal.aborted) return;
      this.#onRun(name);
      const result = step();
      if (result instanceof Promise) inFlight = result.finally(() => (inFlight = undefined));
    };
    const cancel = nodeClock.every(intervalMs, run);
    this.onStop(cancel);
    return { run, cancel };
  }

  /** Registers the stop function of a component that schedules its own work. */
  onStop(stop: () => void): void {
    if (this.signal.aborted) stop();
    else this.#stops.push(stop);
  }

  stop(): void {
    this.#stopped.abort();
    for (const stop of this.#stops.splice(0)) stop();
  }
}
