/**
 * The replication state that the leader keeps for one follower.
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
import { assert } from "../../lib/assert.ts";
import { type Pace, Pacer } from "../../lib/pacer.ts";
import { Lag } from "./lag.ts";
import type { Window } from "./options.ts";
import type { Millis } from "../../lib/clock.ts";
import { asIndex, type Index } from "./types.ts";

export type ProgressMode = "probe" | "replicate" | "snapshot";

/**
 * How many times the window's limit on messages applies while the follower's clients wait for
 * entries. Each unacknowledged message takes memory on a follower whose disk hangs.
 *
 * A slow disk can fill the window, and reads must not wait for it. After this many messages, the
 * leader sends one append in each heartbeat interval. The limits on bytes are not raised, so reads
 * wait for the disk once they are reached.
 */
const AWAITED_WINDOWS = 16;
/**
 * Limits the commit notifications for a follower's waiters. At a higher rate of commits, the next
 * append soon carries the index, and separate messages would reduce the throughput.
 */
const COMMIT_PACE: Pace = { intervalMs: 4, burstMs: 8 };

interface SentAppend {
  readonly last: Index;
  readonly bytes: number;
  readonly sentAt: Millis;
}

/**
 * Invariants: `ackedIndex <= matchIndex < nextIndex`; `inflight` is empty except in `replicate`.
 */
export class Progress {
  mode: ProgressMode = "probe";
  /** The last index at which the follower's durable log matches the leader's. */
  matchIndex: Index = asIndex(0);
  /**
   * The last index for which the follower counts toward a commit. It is below `matchIndex` while
   * the follower is recovering or has not joined.
   */
  ackedIndex: Index = asIndex(0);
  /** Set while the follower is excluded from quorums: its incarnation, or "" if not known yet. */
  recoveringAs: string | null = null;
  /** The entry with the follower's recovery request. */
  recoveryIndex: Index | null = null;
  /** When `ackedIndex` last advanced. */
  ackedAt = 0;
  /** The next entry to send. */
  nextIndex: Index;
  /** When the last response arrived. */
  heardAt: Millis;
  /** The last entry that the follower has received. It may not be on the follower's disk yet. */
  receivedIndex: Index = asIndex(0);
  /** The size of the entries that the follower has received in this term. */
  receivedBytes = 0;
  /** Whether the last response to a heartbeat lacked entries that were sent long before. */
  isCongested = false;
  /** The newest read round that the follower has confirmed. */
  readAcked = 0;
  /** The longest leader lease that the follower allows; null until it responds to a heartbeat. */
  leaseMs: number | null = null;
  /** Whether the follower was in the quorum that confirmed the last read round. */
  isFast = false;
  /** The last commit index that was sent to the follower. */
  commitSent: Index = asIndex(0);
  /** Counts the messages that have advanced `commitSent`. */
  readonly commitPacer = new Pacer();
  /** Whether the follower's last acknowledgement said that its clients wait for any commit. */
  hasWaiters = false;
  /** The highest index whose commit the follower's clients are waiting for. */
  commitAwaited: Index = asIndex(0);
  /** When to send the commit index if no append has carried it. */
  commitDueAt: Millis | null = null;
  /** When an unacknowledged append is presumed lost. */
  retryAt: Millis;
  /** The id of the latest snapshot transfer, which is in flight in mode `snapshot`. */
  transfer = 0;
  /** The last entry that the snapshot covers. */
  snapshotIndex: Index = asIndex(0);
  /** The lag of `matchIndex`. */
  readonly lag = new Lag();
  /** Whether a probe is awaiting its response. No other probe is sent before `retryAt`. */
  private waiting = false;
  private inflight: SentAppend[] = [];
  private inflightBytes = 0;

  constructor(next: Index, now: Millis) {
    this.nextIndex = next;
    this.heardAt = now;
    this.retryAt = now;
    // The existing entries may have any age.
    this.lag.note(next - 1, Number.NEGATIVE_INFINITY, this.matchIndex);
  }

  /** Discards the follower's progress, because it may have lost its log. */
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

  /** Whether the follower has responded within an election timeout, and is not recovering. */
  canVote(now: Millis, electionMs: number): boolean {
    return now - this.heardAt < electionMs && this.recoveringAs === null;
  }

  /**
   * Whether a message with entries may be sent now. `isExtra` lifts the limit on messages. Entries
   * that the follower has received leave the window, if its disk lacks less than `unackedBytesMax`.
   */
  mayAppend(window: Window, isExtra = false, unackedBytesMax = window.bytes): boolean {
    switch (this.mode) {
      case "probe":
        return !this.waiting;
      case "replicate":
        if (!isExtra && this.inflight.length >= window.messages) return false;
        if (this.inflightBytes < window.bytes) return true;
        return this.inflightBytes < unackedBytesMax && this.transitBytes < window.bytes;
      case "snapshot":
        return false;
    }
  }

  /** Whether committed entries must be sent despite a full window, because clients await them. */
  isUrgent(window: Window, committed: Index): boolean {
    const awaited = this.hasWaiters ? committed : Math.min(this.commitAwaited, committed);
    const isAwaited = this.nextIndex <= awaited;
    return isAwaited && this.inflight.length < AWAITED_WINDOWS * window.messages;
  }

  noteCommitSent(commit: Index, now: Millis): void {
    if (commit <= this.commitSent) return;
    this.commitSent = commit;
    this.commitPacer.note(now, COMMIT_PACE);
    this.commitDueAt = null;
  }

  /** Whether an append has no response yet. */
  get hasUnacked(): boolean {
    return this.waiting || this.inflight.length > 0;
  }

  /** Records an append with entries up to `last`. An empty append has `last < nextIndex`. */
  sent(last: Index, bytes: number, sentAt: Millis): void {
    if (this.mode === "probe") {
      this.waiting = true;
      return;
    }
    assert(this.mode === "replicate", "cannot append during a snapshot transfer");
    if (last < this.nextIndex) return;
    this.inflight.push({ last, bytes, sentAt });
    this.inflightBytes += bytes;
    this.nextIndex = asIndex(last + 1);
  }

  /**
   * Records an acknowledgement up to `matchIndex` from a follower that is not recovering. Only such
   * acknowledgements count toward a commit.
   */
  noteAck(matchIndex: Index, now: Millis): void {
    this.recoveringAs = null;
    if (matchIndex > this.ackedIndex) {
      this.ackedIndex = matchIndex;
      this.ackedAt = now;
    }
    this.noteMatch(matchIndex);
  }

  /**
   * Records that the follower has all entries up to `matchIndex`. Responses may be delayed,
   * duplicated or reordered. A response below the probed index belongs to an older append.
   */
  noteMatch(matchIndex: Index): void {
    const isProbeAcked = matchIndex >= this.nextIndex - 1;
    if (matchIndex > this.matchIndex) this.matchIndex = matchIndex;
    if (this.nextIndex <= this.matchIndex) this.nextIndex = asIndex(this.matchIndex + 1);
    this.noteReceived(matchIndex);
    while (this.inflight[0] !== undefined && this.inflight[0].last <= this.matchIndex) {
      this.inflightBytes -= this.inflight[0].bytes;
      this.inflight.shift();
    }
    if (this.mode === "probe" && isProbeAcked) this.replicate();
  }

  noteReceived(index: Index): void {
    for (const { last, bytes } of this.inflight) {
      if (last > index) break;
      if (last > this.receivedIndex) this.receivedBytes += bytes;
    }
    const sentIndex = Math.min(index, this.nextIndex - 1);
    this.receivedIndex = asIndex(Math.max(this.receivedIndex, sentIndex));
  }

  /** The age of the oldest append that the follower has not received. */
  transitMs(now: Millis): number {
    return now - (this.inflight.find(({ last }) => last > this.receivedIndex)?.sentAt ?? now);
  }

  get transitBytes(): number {
    const unreceived = this.inflight.filter(({ last }) => last > this.receivedIndex);
    return unreceived.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Goes back to mode `probe`, from `next` or the first entry that may not match. */
  probeFrom(next: number): void {
    this.mode = "probe";
    this.nextIndex = asIndex(Math.max(next, this.matchIndex + 1));
    this.clear();
  }

  /** Allows the next probe to be sent, because the last one may have been lost. */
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
    this.receivedIndex = this.matchIndex;
    this.isCongested = false;
    this.inflight = [];
    this.inflightBytes = 0;
  }
}
