/**
 * The replication to one follower, as its leader knows it.
 *
 * ```
 *            appended                      rejected, unreachable
 *   probe ──────────────► replicate ──────────────────────────────► probe
 *     │                       │
 *     └── the log does not have `nextIndex` ──► snapshot ──► probe (the transfer ended)
 * ```
 *
 * In mode `probe` the leader sends one append and waits for the response. In mode `replicate` it
 * sends more appends before the responses, within a window. In mode `snapshot` it sends no appends.
 */
import { assert } from "../lib/assert.ts";
import type { Window } from "./options.ts";
import type { Millis } from "../lib/clock.ts";
import { asIndex, type Index } from "./types.ts";

export type ProgressMode = "probe" | "replicate" | "snapshot";

/**
 * Invariants: `ackedIndex <= matchIndex < nextIndex`; `inflight` is empty except in `replicate`.
 */
export class Progress {
  mode: ProgressMode = "probe";
  /** Up to here the follower's log equals the leader's, and is on the follower's disk. */
  matchIndex: Index = asIndex(0);
  /**
   * Up to here the follower counts towards a commit. Lower than `matchIndex` while it recovers or
   * has not joined.
   */
  ackedIndex: Index = asIndex(0);
  /** Not null: the follower does not count. Its incarnation, if it has sent a recovery request. */
  recoveringAs: string | null = null;
  /** The entry with the follower's recovery request. */
  recoveryIndex: Index | null = null;
  /** The next entry to send. */
  nextIndex: Index;
  /** When the last response arrived. */
  heardAt: Millis;
  /** The newest read round that the follower has confirmed. */
  readAcked = 0;
  /** The follower had responded to the last round when a quorum confirmed it. */
  isQuick = false;
  /** The last commit index that was sent to the follower. */
  commitSent: Index = asIndex(0);
  /** Clients of the follower wait until this entry is committed. */
  commitAwaited: Index = asIndex(0);
  /** When to send the commit index if no append has carried it. */
  commitDueAt: Millis | null = null;
  /** When a response is overdue, so a message may be lost. */
  retryAt: Millis;
  /** The newest snapshot transfer to the follower. In mode `snapshot` it is under way. */
  transfer = 0;
  /** The last entry that the snapshot covers. */
  snapshotIndex: Index = asIndex(0);
  /** At the last measurement by `noteRound` the follower caught up in time. */
  keepsUp = false;
  private round: { readonly target: Index; readonly startedAt: Millis };
  /** A probe has no response yet: send no other before `retryAt`. */
  private waiting = false;
  private inflight: { readonly last: Index; readonly bytes: number }[] = [];
  private inflightBytes = 0;

  constructor(next: Index, now: Millis) {
    this.nextIndex = next;
    this.heardAt = now;
    this.retryAt = now;
    this.round = { target: asIndex(next - 1), startedAt: now };
  }

  /**
   * Measures whether the follower keeps up (§4.2.1 of the thesis): within `limitMs` it must get all
   * entries that the log had when the measurement began. `last` is the end of the log now.
   */
  noteRound(last: Index, now: Millis, limitMs: number): void {
    const took = now - this.round.startedAt;
    const isOver = this.matchIndex >= this.round.target;
    if (isOver) this.round = { target: last, startedAt: now };
    if (isOver || took > limitMs) this.keepsUp = isOver && took <= limitMs;
  }

  /** The follower may have lost its log. */
  startRecovering(incarnation: string): void {
    this.recoveringAs = incarnation;
    this.recoveryIndex = null;
    this.reset();
  }

  /** Forgets all acknowledgements of the follower. */
  reset(): void {
    this.matchIndex = asIndex(0);
    this.ackedIndex = asIndex(0);
    this.commitSent = asIndex(0);
    if (this.mode !== "snapshot") this.probeFrom(this.nextIndex);
  }

  /** Whether a message with entries may be sent now. */
  mayAppend(window: Window): boolean {
    switch (this.mode) {
      case "probe":
        return !this.waiting;
      case "replicate":
        return this.inflight.length < window.messages && this.inflightBytes < window.bytes;
      case "snapshot":
        return false;
    }
  }

  /** Whether an append has no response yet. */
  get unanswered(): boolean {
    return this.waiting || this.inflight.length > 0;
  }

  /** An append was sent, with entries up to `last`. Less than `nextIndex`: it had no entries. */
  sent(last: Index, bytes: number): void {
    if (this.mode === "probe") {
      this.waiting = true;
      return;
    }
    assert(this.mode === "replicate", "appending during a snapshot");
    if (last < this.nextIndex) return;
    this.inflight.push({ last, bytes });
    this.inflightBytes += bytes;
    this.nextIndex = asIndex(last + 1);
  }

  /**
   * The follower has acknowledged everything up to `matchIndex`, and was not recovering then. So
   * these entries count, but not those that it got while it was recovering.
   */
  noteAck(matchIndex: Index): void {
    this.recoveringAs = null;
    if (matchIndex > this.ackedIndex) this.ackedIndex = matchIndex;
    this.noteMatch(matchIndex);
  }

  /**
   * The follower has everything up to `matchIndex`. Responses may come late, twice, or in any
   * order. If this one is for less than the probe has sent, it belongs to an older append.
   */
  noteMatch(matchIndex: Index): void {
    const isProbeAnswered = matchIndex >= this.nextIndex - 1;
    if (matchIndex > this.matchIndex) this.matchIndex = matchIndex;
    if (this.nextIndex <= this.matchIndex) this.nextIndex = asIndex(this.matchIndex + 1);
    while (this.inflight[0] !== undefined && this.inflight[0].last <= this.matchIndex) {
      this.inflightBytes -= this.inflight[0].bytes;
      this.inflight.shift();
    }
    if (this.mode === "probe" && isProbeAnswered) this.replicate();
  }

  /** Goes back to mode `probe`, from `next` or the first entry that may not match. */
  probeFrom(next: number): void {
    this.mode = "probe";
    this.nextIndex = asIndex(Math.max(next, this.matchIndex + 1));
    this.clear();
  }

  /** The last probe may be lost, so the next one may be sent. */
  stopWaiting(): void {
    this.waiting = false;
  }

  startSnapshot(transfer: number, index: Index): void {
    this.mode = "snapshot";
    this.transfer = transfer;
    this.snapshotIndex = index;
    this.clear();
  }

  private replicate(): void {
    this.mode = "replicate";
    this.nextIndex = asIndex(this.matchIndex + 1);
    this.clear();
  }

  private clear(): void {
    this.waiting = false;
    this.inflight = [];
    this.inflightBytes = 0;
  }
}
