/**
 * Linearizable reads without writing to the log (§6.4 of the thesis).
 *
 * The leader collects reads into rounds. A round has a number that this process never uses again,
 * not even in another term. Heartbeats carry the number and responses repeat it. When a quorum has
 * responded with this number or a later one, no newer leader existed when the round started. That
 * confirms the reads that arrived before the round was sent.
 */
import type { Millis } from "../../lib/clock.ts";
import type { Index } from "./types.ts";

/** A read that may be served from the state at `index` or later. */
export interface ConfirmedRead {
  readonly token: number;
  readonly index: Index;
  /** Whether the read was confirmed by the leader's lease instead of a quorum. */
  readonly byLease: boolean;
}

/** A read round in flight. The round of a plain heartbeat has no reads. */
interface Round {
  readonly seq: number;
  readonly index: Index | null;
  readonly tokens: readonly number[];
  readonly sentAt: Millis;
}

export interface ConfirmedRounds {
  readonly reads: readonly ConfirmedRead[];
  /** When the newest confirmed round was sent, or null if no round was confirmed. */
  readonly sentAt: Millis | null;
}

/** The maximum number of rounds in flight. It limits the heartbeats to unresponsive followers. */
const ROUNDS_MAX = 32;

export class ReadQueue {
  /** The number of the newest round. */
  seq = 0;
  private waiting: { readonly token: number; readonly byLease: boolean }[] = [];
  private rounds: Round[] = [];

  /** Adds a read to the next round. If `byLease` is true, the leader's lease may confirm it. */
  add(token: number, byLease: boolean): void {
    this.waiting.push({ token, byLease });
  }

  get hasWaiting(): boolean {
    return this.waiting.length > 0;
  }

  get hasRound(): boolean {
    return this.rounds.length > 0;
  }

  /** Whether a round with reads is in flight. */
  get hasReadsInFlight(): boolean {
    return this.rounds.some(({ tokens }) => tokens.length > 0);
  }

  /** When the next round may start. Null if it must wait until an earlier one is confirmed. */
  nextRoundAt(overlapMs: number | undefined): Millis | null {
    const last = this.rounds.findLast(({ tokens }) => tokens.length > 0);
    if (last === undefined) return 0 as Millis;
    if (overlapMs === undefined || this.rounds.length >= ROUNDS_MAX) return null;
    return (last.sentAt + overlapMs) as Millis;
  }

  /**
   * Starts a round with all waiting reads, using the current commit index `index` as their read
   * index. If `index` is null, the round has no reads.
   */
  startRound(now: Millis, index: Index | null): void {
    this.seq += 1;
    const tokens = index === null ? [] : this.waiting.map(({ token }) => token);
    if (index !== null) this.waiting = [];
    this.rounds.push({ seq: this.seq, index, tokens, sentAt: now });
  }

  /** Removes all rounds up to `seq`, which a quorum has confirmed, and returns their reads. */
  confirm(seq: number): ConfirmedRounds {
    const reads: ConfirmedRead[] = [];
    let sentAt: Millis | null = null;
    while (this.rounds[0] !== undefined && this.rounds[0].seq <= seq) {
      const { index, tokens } = this.rounds[0];
      if (index !== null) for (const token of tokens) reads.push({ token, index, byLease: false });
      ({ sentAt } = this.rounds[0]);
      this.rounds.shift();
    }
    return { reads, sentAt };
  }

  /** Removes the waiting reads that a lease can confirm. `index` is the commit index now. */
  takeLeased(index: Index): readonly ConfirmedRead[] {
    const taken = this.waiting.filter(({ byLease }) => byLease);
    if (taken.length > 0) this.waiting = this.waiting.filter(({ byLease }) => !byLease);
    return taken.map(({ token }) => ({ token, index, byLease: true }));
  }

  /** Removes and returns all pending reads, after this node has lost leadership. */
  abandon(): readonly number[] {
    const waiting = this.waiting.map(({ token }) => token);
    const lost = this.rounds.flatMap(({ tokens }) => tokens).concat(waiting);
    this.rounds = [];
    this.waiting = [];
    return lost;
  }
}
