/** The clock and timer interfaces. Production uses the event loop, and the simulator a queue. */
import type { Brand } from "./brand.ts";

/** Milliseconds of the node's own monotonic clock. Those of two nodes cannot be compared. */
export type Millis = Brand<number, "Millis">;

export interface Clock {
  /** Monotonic time. It may stop while the machine is suspended, and so may TTLs and schedules. */
  now(): Millis;
  /** The CPU time of the process in milliseconds. A simulated process is never throttled. */
  cpuTime?(): number;
  /** Calls `run` once after `ms`. Returns a function that cancels the timer. */
  after(ms: number, run: () => void): () => void;
  /** Calls `run` soon, after pending I/O has been delivered. */
  defer(run: () => void): void;
}

/** A clock with the additional hooks that a running node needs. */
export interface Runtime extends Clock {
  /** Monotonic time, including suspend. Its origin differs from that of `now`. */
  nowWithSuspend(): number;
  /** Labels the work that starts now, so that event loop stalls can be attributed to it. */
  labelWork(what: string): void;
}
