/**
 * Shares the event loop between Raft and clients. All long work for clients runs here in slices,
 * with one time budget for each iteration of the loop, so heartbeats and small requests never wait
 * long.
 */
import type { Clock } from "./clock.ts";
import { type Guard, UNGUARDED } from "./guard.ts";

/** The part of the guard that protocols may have: it cannot stop the process. */
export type Containment = Omit<Guard, "critical">;

/** No slice begins after this time in an iteration. A slice should take about a millisecond. */
const SLICES_MS = 2;
/** The most slices in an iteration. It is the only limit where the clock is simulated. */
const SLICES_MAX = 64;
/** No inline work begins after this time in an iteration. */
const INLINE_MS = 20;

/**
 * Each slice has its own deferred call. So promises that a slice resolves continue before the next
 * slice begins, and their time counts against the budget.
 */
export class Scheduler {
  /** For requests: an exception in its timers is contained, as one in a slice is. */
  readonly clock: Clock;
  readonly guard: Containment;
  private readonly loop: Clock;
  /** Names the work that begins, to explain later what blocked the event loop. */
  readonly onWork: (what: string) => void;
  /** By the kind of work. The first kind is next, and no queue is empty. */
  private readonly queues = new Map<string, (() => void)[]>();
  private size = 0;
  /** Raft's work for the next iteration, and for this one. */
  private readonly urgent: (() => void)[] = [];
  private due: (() => void)[] = [];
  /** The deferred calls for the next iteration, and those left in this one. */
  private posted = 0;
  private left = 0;
  private slicesEndAt: number | null = null;
  private inlineEndsAt: number | null = null;

  constructor(
    clock: Clock,
    onWork: (what: string) => void = () => {},
    guard: Containment = UNGUARDED,
  ) {
    this.loop = clock;
    this.clock = guard.containedClock("a timer", clock);
    this.guard = guard;
    this.onWork = onWork;
  }

  /** Queues a slice. Kinds of work take turns, so a crowd of one kind does not delay the others. */
  defer(what: string, run: () => void): void {
    const queue = this.queues.get(what);
    if (queue === undefined) this.queues.set(what, [run]);
    else queue.push(run);
    this.size += 1;
    if (this.posted < SLICES_MAX) this.post();
  }

  /** As `Clock.defer`, but ahead of all slices. For Raft. */
  first(run: () => void): void {
    if (this.posted === 0) return this.loop.defer(run);
    this.urgent.push(run);
    this.post();
  }

  /** Whether small work may still begin at once in this iteration. If not, use `defer`. */
  hasTime(): boolean {
    const now = this.loop.now();
    if (this.inlineEndsAt !== null) return now < this.inlineEndsAt;
    this.inlineEndsAt = now + INLINE_MS;
    this.loop.defer(this.endInline);
    return true;
  }

  /** A clock whose timers and deferred calls run as slices of this kind. */
  clockFor(what: string): Clock {
    const clock = this.loop;
    return {
      now: () => clock.now(),
      defer: (run) => this.defer(what, run),
      after: (ms, run) => {
        let isWanted = true;
        const stop = clock.after(ms, () => this.defer(what, () => isWanted && run()));
        return () => {
          isWanted = false;
          stop();
        };
      },
    };
  }

  private post(): void {
    this.posted += 1;
    this.loop.defer(this.step);
  }

  private readonly endInline = (): void => {
    this.inlineEndsAt = null;
  };

  private readonly step = (): void => {
    if (this.left === 0) {
      this.left = this.posted;
      this.posted = 0;
      this.due = this.urgent.splice(0);
      this.slicesEndAt = null;
    }
    this.left -= 1;
    const urgent = this.due.shift();
    if (urgent === undefined) this.runSlice();
    else urgent();
    if (this.left > 0) return;
    while (this.posted - this.urgent.length < Math.min(this.size, SLICES_MAX)) this.post();
  };

  private runSlice(): void {
    const now = this.loop.now();
    this.slicesEndAt ??= now + SLICES_MS;
    if (now >= this.slicesEndAt) return;
    for (const [what, queue] of this.queues) {
      const run = queue.shift();
      this.size -= 1;
      this.queues.delete(what);
      if (queue.length > 0) this.queues.set(what, queue);
      this.onWork(what);
      return run && this.guard.contained(what, run);
    }
  }
}
