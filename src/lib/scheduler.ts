/**
 * Shares the event loop between Raft and clients. All long work for clients runs here in slices,
 * with one time budget for each iteration of the loop, so heartbeats and small requests never wait
 * long.
 */
import { AcceptBursts } from "./accept-bursts.ts";
import type { Clock } from "./clock.ts";
import { type Guard, UNGUARDED } from "./guard.ts";
import { TimeBudget } from "./time-budget.ts";

/** A guard for request handlers, which must not be able to stop the process. */
export type RequestGuard = Omit<Guard, "critical">;

/** The time budget for slices per event loop iteration. One slice should take about 1 ms. */
const SLICES_MS = 2;
/** The maximum number of slices per iteration. With a simulated clock, this is the only limit. */
const SLICES_MAX = 64;
/** The time budget per iteration for work that runs immediately instead of in a slice. */
const INLINE_MS = 15;
/** The further time for each kind of traffic, so that the first to be read starves no other. */
const SHARE_MS = 5;

/** Renewals are few and small. With a share of their own, they wait behind no other requests. */
export type TrafficKind = "HTTP/1" | "HTTP/2" | "renewals";

/**
 * Each slice has its own deferred call. So promises that a slice resolves continue before the next
 * slice begins, and their time counts against the budget.
 */
export class Scheduler {
  /** The clock for requests. Exceptions in its timers are reported and do not stop the node. */
  readonly clock: Clock;
  readonly guard: RequestGuard;
  private readonly bursts: AcceptBursts;
  /** The kinds of slices that also run during an accept burst. */
  private readonly arrivals = new Set<string>();
  private readonly loop: Clock;
  /** Labels the work that starts, so that event loop stalls can be attributed to it. */
  readonly onWork: (what: string) => void;
  /** Non-empty queues of slices by kind of work, in round-robin order. */
  private readonly queues = new Map<string, (() => void)[]>();
  private size = 0;
  /** Raft's callbacks for the next iteration (`urgent`) and for the current one (`due`). */
  private readonly urgent: (() => void)[] = [];
  private due: (() => void)[] = [];
  /**
   * How many deferred calls are scheduled for the next iteration (`posted`), and left in this one
   * (`left`).
   */
  private posted = 0;
  private left = 0;
  /** The budgets of this iteration. Each begins with its first use. */
  private slices: TimeBudget | null = null;
  private inline: TimeBudget | null = null;
  private readonly shares = new Map<TrafficKind, TimeBudget>();

  constructor(
    clock: Clock,
    onWork: (what: string) => void = () => {},
    guard: RequestGuard = UNGUARDED,
  ) {
    this.loop = clock;
    this.bursts = new AcceptBursts(clock);
    this.clock = guard.containedClock("a timer", clock);
    this.guard = guard;
    this.onWork = onWork;
  }

  /** Queues a slice. Kinds of work are served round-robin, so that none can starve the others. */
  defer(what: string, run: () => void): void {
    const queue = this.queues.get(what);
    if (queue === undefined) this.queues.set(what, [run]);
    else queue.push(run);
    this.size += 1;
    if (this.posted < SLICES_MAX) this.post();
  }

  /** Must be called for each step of a new connection that needs its own iteration. */
  onArrival(): void {
    this.bursts.onArrival();
  }

  /** Like `defer`, for work that sets up a new connection. No accept burst holds it back. */
  deferArrival(what: string, run: () => void): void {
    this.arrivals.add(what);
    this.defer(what, run);
  }

  /** Like `Clock.defer`, but runs before all slices. Used for Raft. */
  deferUrgent(run: () => void): void {
    if (this.posted === 0) return this.loop.defer(run);
    this.urgent.push(run);
    this.post();
  }

  /** Whether this iteration has time left to run small work inline. If not, use `defer`. */
  hasTime(traffic?: TrafficKind): boolean {
    if (this.inline === null) {
      this.inline = new TimeBudget(this.loop, INLINE_MS);
      this.loop.defer(this.endInline);
    }
    if (this.inline.hasTime()) return true;
    if (traffic === undefined) return false;
    const share = this.shares.get(traffic) ?? new TimeBudget(this.loop, SHARE_MS);
    this.shares.set(traffic, share);
    return share.hasTime();
  }

  /** Whether a new request may start now. If not, use `deferStart`. */
  mayStart(traffic: TrafficKind): boolean {
    return !this.bursts.isActive && this.hasTime(traffic);
  }

  /** Starts a request after the active accept burst, or else in a slice. */
  deferStart(what: string, run: () => void): void {
    if (this.bursts.isActive) this.bursts.hold(() => this.perform(what, run));
    else this.defer(what, run);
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
    this.inline = null;
    if (this.shares.size > 0) this.shares.clear();
  };

  private readonly step = (): void => {
    if (this.left === 0) {
      this.left = this.posted;
      this.posted = 0;
      this.due = this.urgent.splice(0);
      this.slices = null;
    }
    this.left -= 1;
    const urgent = this.due.shift();
    if (urgent === undefined) this.runSlice();
    else urgent();
    if (this.left > 0) return;
    while (this.posted - this.urgent.length < Math.min(this.size, SLICES_MAX)) this.post();
  };

  private runSlice(): void {
    this.slices ??= new TimeBudget(this.loop, SLICES_MS);
    if (!this.slices.hasTime()) return;
    for (const [what, queue] of this.queues) {
      if (this.bursts.isActive && !this.arrivals.has(what)) continue;
      const run = queue.shift();
      this.size -= 1;
      this.queues.delete(what);
      if (queue.length > 0) this.queues.set(what, queue);
      return run && this.perform(what, run);
    }
  }

  private perform(what: string, run: () => void): void {
    this.onWork(what);
    this.guard.contained(what, run);
  }
}
