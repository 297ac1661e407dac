/** The interface and shared helpers of the workloads that run beside the single-key load. */
import type { Change } from "../../core/watch/validate.ts";
import { HttpClient, type ClientContext } from "./http-client.ts";

/** How often one kind of operation occurred in a run. */
export interface OperationCount {
  readonly name: string;
  readonly count: number;
  /** Whether the run fails if the count is zero. */
  readonly isRequired: boolean;
}

/** A workload starts when it is constructed. */
export interface Workload {
  readonly name: string;
  readonly operationCounts: readonly OperationCount[];
  /**
   * Stops the workload, after the faults have ended. Resolves once no request is in flight and none
   * of its keys can still expire.
   */
  finish(): Promise<void>;
  /** Describes every violation. `history` holds all changes of the store, in order. */
  problems(history: readonly Change[]): readonly string[];
}

/** Creates `count` clients, each on a random node. */
export function createClients(context: ClientContext, count: number): readonly HttpClient[] {
  return Array.from({ length: count }, () => new HttpClient(context));
}

/** Runs several clients, each repeating a step until stopped. */
export class ClientPool<Client = HttpClient> {
  /** The errors that ended clients early. */
  readonly problems: string[] = [];
  readonly #running: Promise<void>[];
  #isStopping = false;

  /** `step` receives a client and its index. If it rejects, that client stops with a problem. */
  constructor(clients: readonly Client[], step: (client: Client, at: number) => Promise<void>) {
    const run = async (client: Client, at: number): Promise<void> => {
      while (!this.#isStopping) await step(client, at);
    };
    this.#running = clients.map((client, at) =>
      run(client, at).catch((error: unknown) => {
        this.problems.push(`a client ended with ${String(error)}`);
      }),
    );
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** Resolves once the current steps have finished. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#running);
  }
}

/** The start and end of an operation, on one monotonic clock in milliseconds. */
export interface Interval {
  readonly call: number;
  readonly end: number;
}

/** Finds operations that started after another had ended, but have a lower `place`. */
export function realTimeViolations<T extends Interval>(
  all: readonly T[],
  place: (each: T) => number,
): readonly (readonly [later: T, earlier: T])[] {
  const byEnd = all.toSorted((a, b) => a.end - b.end);
  const found: [T, T][] = [];
  let furthest: T | null = null;
  let ended = 0;
  for (const each of all.toSorted((a, b) => a.call - b.call)) {
    for (let next = byEnd[ended]; next !== undefined && next.end < each.call; ) {
      if (furthest === null || place(next) > place(furthest)) furthest = next;
      ended += 1;
      next = byEnd[ended];
    }
    if (furthest !== null && place(each) < place(furthest)) found.push([each, furthest]);
  }
  return found;
}
