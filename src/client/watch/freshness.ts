/**
 * Decides whether the local copy of a watch is current.
 *
 * An open stream proves nothing, because its node may be cut off or behind. So a linearizable read
 * regularly fetches the cluster's revision. Once the stream has reached that revision, the copy has
 * every change that was acknowledged before the read.
 *
 * The client reads on a brief second connection. With TLS that would cost a handshake, so the
 * stream's node does the read, and reports it in the stream.
 *
 * The URLs in `endpoints` can start to lead to a different cluster, for example when a load
 * balancer is reconfigured. A client can then take minutes to load its followed values from the new
 * cluster. Until the client switches, `isStale` tells whether the value is current in the old
 * cluster.
 */
import type { Caller } from "../transport/caller.ts";
import { now, recentNow } from "../clock.ts";
import {
  ACTIVE_MS,
  CATCH_UP_MS,
  CONFIRM_AGE_MAX_MS,
  CONFIRM_GRACE_MS,
  CONFIRM_INTERVAL_MS,
  STALE_AFTER_MS,
  STALE_CATCH_UP_MS,
} from "./freshness-times.ts";
import type { RangeOptions } from "../lists.ts";
import { type Confirmation, RevisionProbe, type Subscriber } from "./revision-probe.ts";
import type { OpenStream } from "./watch.ts";
import type { Batch } from "./watch-stream.ts";

const NEVER = Number.NEGATIVE_INFINITY;

export class Freshness implements Subscriber {
  readonly range: RangeOptions;
  readonly #probe: RevisionProbe;
  /** Aborted when the watch has ended. */
  readonly #ended: AbortSignal;
  /** The copy has all changes that were acknowledged before this time. */
  #confirmedAt = NEVER;
  /** Reads that were sent before this time are ignored. */
  #startedAt = NEVER;
  /** The reads whose revisions the stream has not reported yet, oldest first. */
  #pending: readonly Confirmation[] = [];
  /** Whether the stream has delivered the changes that its node had at the reconnection. */
  #isCaughtUp = false;
  /** The revision that the stream has reported since the last confirmation, or -1. */
  #reported = -1;
  /** Null from a disconnection to the next stream. */
  #stream: OpenStream | null = null;
  /** The time from which the stream's node counts `confirmedMs`, or an earlier one. */
  #streamOrigin = NEVER;
  /** After this time, the stream's own confirmation is overdue. */
  #streamDueAt = NEVER;
  #dueTimer: NodeJS.Timeout | undefined;
  /** When the stream last received data, by `performance.now()`. */
  #activeAt = 0;
  #reconnectTimer: NodeJS.Timeout | undefined;

  constructor(caller: Caller, range: RangeOptions, ended: AbortSignal) {
    this.range = range;
    this.#probe = RevisionProbe.of(caller);
    this.#ended = ended;
    ended.addEventListener("abort", () => this.onDisconnect());
  }

  /** Reads the clock, so that it is also correct just after a pause of the process. */
  get isStale(): boolean {
    return this.#ended.aborted || recentNow() - this.#confirmedAt > STALE_AFTER_MS;
  }

  /** Whether the watch should ask its node for confirmations. */
  get wantsConfirmations(): boolean {
    return this.#probe.usesTls;
  }

  get isSelfConfirming(): boolean {
    return this.#stream?.isSelfConfirming ?? false;
  }

  /** Must be called when the copy has been replaced by a list. */
  onListed({ sentAt }: Confirmation): void {
    this.#restart(sentAt);
    this.#isCaughtUp = true;
  }

  onOpen(stream: OpenStream): void {
    if (this.#ended.aborted) return;
    const isFirst = this.#stream === null;
    this.#stream = stream;
    this.#streamOrigin = stream.sentAt;
    this.#expectConfirmationBy(now() + CONFIRM_GRACE_MS);
    this.#cancelReconnect();
    this.onData();
    if (!isFirst) return;
    this.#probe.subscribe(this);
    if (this.isStale && !stream.isSelfConfirming) this.#probe.hurry();
  }

  onData(): void {
    this.#activeAt = performance.now();
  }

  onDisconnect(): void {
    this.#restart(NEVER);
    this.#stream = null;
    clearTimeout(this.#dueTimer);
    this.#probe.unsubscribe(this);
  }

  /** Must be called after a batch of the stream has been applied to the copy. */
  onApplied({ revision, events, confirmedMs }: Batch): void {
    if (this.#stream?.connection.signal.aborted) return;
    this.#isCaughtUp ||= events.some(({ type }) => type === "progress");
    if (!this.#isCaughtUp) return;
    if (confirmedMs !== undefined) this.#onStreamConfirmed(confirmedMs);
    this.#reported = revision;
    this.#confirmReported();
  }

  needsRead(): boolean {
    return !this.isSelfConfirming || now() > this.#streamDueAt;
  }

  onRead(read: Confirmation): void {
    const stream = this.#stream;
    if (stream === null || read.sentAt < this.#startedAt) return;
    if (read.cluster !== null && stream.cluster !== null && read.cluster !== stream.cluster) {
      // If the next stream is from the other cluster too, the watch lists the keys again.
      this.#restart(NEVER);
      stream.connection.abort();
      return;
    }
    if (!this.needsRead()) return;
    const useful = this.#pending.filter(({ sentAt }) => read.sentAt - sentAt < STALE_AFTER_MS);
    this.#pending = [...useful, read];
    this.#confirmReported();
    if (this.#pending.length === 0 || this.#reconnectTimer !== undefined) return;
    // A stream whose own confirmation is overdue has had its time.
    this.#reconnectAfter(this.isStale || this.isSelfConfirming ? STALE_CATCH_UP_MS : CATCH_UP_MS);
  }

  #restart(confirmedAt: number): void {
    this.#confirmedAt = confirmedAt;
    this.#startedAt = now();
    this.#pending = [];
    this.#isCaughtUp = false;
    this.#reported = -1;
    this.#cancelReconnect();
  }

  /** The time of arrival proves nothing, because the event may have waited in a buffer. */
  #onStreamConfirmed(confirmedMs: number): void {
    const arrivedAt = now();
    // If the node's clock is faster, its read would seem to be in the future.
    this.#streamOrigin = Math.min(this.#streamOrigin, arrivedAt - confirmedMs);
    const sentAt = this.#streamOrigin + confirmedMs;
    this.#confirmedAt = Math.max(this.#confirmedAt, sentAt);
    // It is old if the stream was slow to open, or if its node's clock is slower.
    const lateAt = arrivedAt + CONFIRM_INTERVAL_MS + CONFIRM_GRACE_MS;
    this.#expectConfirmationBy(Math.min(lateAt, sentAt + CONFIRM_AGE_MAX_MS));
  }

  /** Waiting for the next regular read would leave no time to replace the stream. */
  #expectConfirmationBy(dueAt: number): void {
    this.#streamDueAt = dueAt;
    clearTimeout(this.#dueTimer);
    if (!this.isSelfConfirming) return;
    this.#dueTimer = setTimeout(() => this.#probe.onOverdue(), Math.max(0, dueAt - now()));
  }

  #confirmReported(): void {
    const reached = this.#pending.findLast(({ revision }) => revision <= this.#reported);
    if (reached === undefined) return;
    this.#confirmedAt = Math.max(this.#confirmedAt, reached.sentAt);
    this.#pending = this.#pending.slice(this.#pending.indexOf(reached) + 1);
    this.#reported = -1;
    this.#cancelReconnect();
    // The stream cannot confirm itself, so replace it by one to the node that could read.
    if (this.isSelfConfirming && this.needsRead()) this.#stream?.connection.abort();
  }

  /** A stream that is late and idle reconnects, to the node that has served the read. */
  #reconnectAfter(ms: number): void {
    this.#reconnectTimer = setTimeout(() => {
      const leftMs = this.#activeAt + ACTIVE_MS - performance.now();
      if (leftMs > 0) this.#reconnectAfter(Math.min(leftMs, ACTIVE_MS));
      else this.#stream?.connection.abort();
    }, ms);
  }

  #cancelReconnect(): void {
    clearTimeout(this.#reconnectTimer);
    this.#reconnectTimer = undefined;
  }
}
