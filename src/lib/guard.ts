/**
 * Exception boundaries: an exception in the core stops the node, and any other fails one request.
 */
import type { Clock } from "./clock.ts";

export interface GuardDeps {
  /** Ends the process. */
  readonly failStop: (error: unknown) => never;
  /** Logs and counts an exception that the node survives. `what` names the work that failed. */
  readonly report: (error: unknown, what: string) => void;
}

export class Guard {
  private readonly deps: GuardDeps;

  constructor(deps: GuardDeps) {
    this.deps = deps;
  }

  /**
   * Runs work that changes Raft, the log or the store. An exception may leave them inconsistent, so
   * it stops the node here, before a caller can catch it.
   */
  critical<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (error) {
      return this.deps.failStop(error);
    }
  }

  /** Runs a callback from the core into a request. Returns undefined if that throws. */
  contained<Result>(what: string, callback: () => Result): Result | undefined {
    try {
      return callback();
    } catch (error) {
      this.deps.report(error, what);
      return undefined;
    }
  }

  /** Returns the error handler for asynchronous work that no request waits for. */
  reporter(what: string): (error: unknown) => void {
    return (error) => this.deps.report(error, what);
  }

  /** Wraps `clock` so that exceptions in its callbacks are reported instead of thrown. */
  containedClock(what: string, clock: Clock): Clock {
    return {
      now: () => clock.now(),
      after: (ms, run) => clock.after(ms, () => this.contained(what, run)),
      defer: (run) => clock.defer(() => this.contained(what, run)),
    };
  }
}

function rethrow(error: unknown): never {
  throw error;
}

/** A guard that rethrows every exception, for offline commands, tests and the simulator. */
export const UNGUARDED = new Guard({ failStop: rethrow, report: rethrow });
