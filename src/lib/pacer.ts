/** Limits the sustained rate of an action, without delaying a short burst (a token bucket). */

export interface Pace {
  /** The mean interval between two actions under a sustained load. */
  readonly intervalMs: number;
  /** Up to this much idle time is saved, and spent on later actions. */
  readonly burstMs: number;
}

export class Pacer {
  /** The earliest time of the next action. */
  dueAt = Number.NEGATIVE_INFINITY;

  /** Records an action. One that was not yet due delays the next by at most one interval. */
  note(now: number, { intervalMs, burstMs }: Pace): void {
    const spentAt = Math.min(Math.max(this.dueAt, now - burstMs), now);
    this.dueAt = spentAt + intervalMs;
  }
}
