/**
 * Holds a node's writes back while the network between the members cannot carry them soon
 * (docs/DESIGN-NOTES.md#busy-clients). A write that waits here is not in any log, so it can be
 * withdrawn, and it delays no renewal.
 *
 * A write is *on its way* from its sending until its entry has crossed the network. Disks do not
 * count, so slow disks do not reduce the throughput. The *window* limits the bytes on their way to
 * what has crossed the network in the last `targetMs`. It doubles with each round trip until the
 * writes need that long, and it shrinks to its minimum when the node is idle.
 */
import type { Backlog } from "../core/driver/backlog.ts";
import { ENTRY_HEADER_BYTES } from "../core/raft/entry.ts";
import type { Index } from "../core/raft/types.ts";
import type { Clock, Millis } from "../lib/clock.ts";
import type { Guard } from "../lib/guard.ts";
import type { Timeouts } from "../lib/timeouts.ts";
import { TransientSet } from "../lib/transient-map.ts";
import type { LeaderWatch } from "./cluster/leader-watch.ts";

export interface WriteQueueDeps {
  readonly backlog: Pick<Backlog, "deliveredIndex">;
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
  readonly guard: Guard;
  readonly timeouts: Pick<Timeouts, "peerMs" | "requestMs" | "silenceMs">;
  readonly windowBytesMin: number;
  /** Called repeatedly while writes fail here, or wait for longer than a request timeout. */
  readonly onLate: () => void;
}

export interface QueuedWrite {
  /** Must send the write, and later report the end of its way to the queue. */
  onTurn(ticket: Ticket): void;
  /** Called instead of `onTurn` if the write could not end by its deadline. */
  onTooLate(): void;
}

/** A write's place in the queue, and then in the window. */
export interface Ticket {
  readonly write: QueuedWrite;
  readonly bytes: number;
  readonly deadline: Millis;
  /** When the write began to wait or, once it is on its way, when it was sent. */
  since: number;
  /** The index of its entry, if the leader has reported it. */
  index: Index | null;
}

/** How often the queue asks which entries have crossed the network, while writes wait. */
const POLL_INTERVAL_MS = 10;
/** A write is expected to need at most this multiple of the time that the last one needed. */
const LATENCY_MARGIN = 1.5;

export class WriteQueue {
  readonly #deps: WriteQueueDeps;
  /** How long a write should be on its way at most. It allows for several round trips. */
  readonly #targetMs: number;
  readonly #waiting = new TransientSet<Ticket>();
  #waitingBytes = 0;
  readonly #sent = new TransientSet<Ticket>();
  #sentBytes = 0;
  /** The bytes that have crossed the network. Each counts for less as it gets older. */
  #carriedBytes = 0;
  #carriedAt = 0;
  /** How long the last write was on its way. */
  #latencyMs = 0;
  #isPolling = false;
  #isDeferred = false;
  #lateAt = Number.NEGATIVE_INFINITY;
  #pausedUntil = Number.NEGATIVE_INFINITY;

  constructor(deps: WriteQueueDeps) {
    this.#deps = deps;
    this.#targetMs = deps.timeouts.peerMs / 2;
    let known = deps.leaders.now;
    deps.leaders.listen(() => {
      const { term, leader } = known;
      known = deps.leaders.now;
      if (known.term !== term || known.leader !== leader) this.#onLeaderChange();
    });
  }

  /** Sends the write now if the window has room, and otherwise after those that already wait. */
  add(write: QueuedWrite, commandBytes: number, deadline: Millis): Ticket {
    const now = this.#deps.clock.now();
    const bytes = ENTRY_HEADER_BYTES + commandBytes;
    const ticket = { write, bytes, deadline, since: now, index: null };
    if (this.#waiting.size === 0 && this.#hasRoom(now)) {
      this.#send(ticket, now);
      return ticket;
    }
    this.#waiting.add(ticket);
    this.#waitingBytes += ticket.bytes;
    this.#startPolling();
    return ticket;
  }

  /** Returns true if the write was still waiting. It is then never sent. */
  withdraw(ticket: Ticket): boolean {
    if (!this.#waiting.delete(ticket)) return false;
    this.#waitingBytes -= ticket.bytes;
    this.#reportLate(this.#deps.clock.now());
    return true;
  }

  /** The write stays in the window even if its request ends, because it still fills the links. */
  onAppended(ticket: Ticket, index: Index): void {
    ticket.index = index;
  }

  /** The write's entry has crossed the network. */
  onDelivered(ticket: Ticket): void {
    if (!this.#sent.has(ticket)) return;
    const now = this.#deps.clock.now();
    this.#latencyMs = now - ticket.since;
    this.#carriedBytes = this.#carriedBytesAt(now) + this.#timelyShare * ticket.bytes;
    this.#carriedAt = now;
    this.release(ticket);
  }

  /** The write is not on its way any more. */
  release(ticket: Ticket): void {
    if (!this.#sent.delete(ticket)) return;
    this.#sentBytes -= ticket.bytes;
    this.#admitSoon();
  }

  /**
   * The entries of an earlier leader may never arrive. After an overload, the new leader first gets
   * the renewals that the handover has delayed, so that they do not wait for a second large write.
   * The pause must be longer than the interval at which renewal-relay.ts repeats a renewal.
   */
  #onLeaderChange(): void {
    const { clock, timeouts } = this.#deps;
    const now = clock.now();
    if (now - this.#lateAt < timeouts.silenceMs) this.#pausedUntil = now + timeouts.peerMs;
    this.#sent.clear();
    this.#sentBytes = 0;
    this.#admitSoon();
  }

  #carriedBytesAt(now: number): number {
    return this.#carriedBytes * Math.exp((this.#carriedAt - now) / this.#targetMs);
  }

  /** The minimum shrinks on a link that is too slow even for that. */
  #windowBytes(now: number): number {
    return this.#timelyShare * this.#deps.windowBytesMin + this.#carriedBytesAt(now);
  }

  /** The share of the last write that has crossed the network within the target time. */
  get #timelyShare(): number {
    return this.#targetMs / Math.max(this.#latencyMs, this.#targetMs);
  }

  /** The size of the next write does not matter, so a write of any size gets its turn. */
  #hasRoom(now: number): boolean {
    return now >= this.#pausedUntil && this.#sentBytes < this.#windowBytes(now);
  }

  #send(ticket: Ticket, now: number): void {
    ticket.since = now;
    this.#sent.add(ticket);
    this.#sentBytes += ticket.bytes;
    ticket.write.onTurn(ticket);
  }

  /** Writes that end together make room for the next ones together. */
  #admitSoon(): void {
    if (this.#isDeferred || this.#waiting.size === 0) return;
    this.#isDeferred = true;
    this.#deps.clock.defer(() => {
      this.#isDeferred = false;
      this.#deps.guard.contained("the queue of writes", () => this.#admit());
    });
  }

  #admit(): void {
    for (const ticket of this.#waiting) {
      const now = this.#deps.clock.now();
      if (!this.#hasRoom(now)) return;
      if (this.#isTooLate(ticket, now)) {
        this.withdraw(ticket);
        ticket.write.onTooLate();
      } else {
        this.#waiting.delete(ticket);
        this.#waitingBytes -= ticket.bytes;
        this.#send(ticket, now);
      }
    }
  }

  /**
   * Under a lasting overload, every write reaches the front shortly before its deadline, and all
   * would time out on their way. So such a write leaves its room to those behind it.
   */
  #isTooLate({ deadline, bytes, since }: Ticket, now: number): boolean {
    const leftMs = deadline - now;
    if (leftMs <= 0) return true;
    if (leftMs >= Math.min(now - since, LATENCY_MARGIN * this.#latencyMs)) return false;
    return this.#waitingBytes - bytes >= this.#windowBytes(now);
  }

  #startPolling(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    this.#deps.clock.after(POLL_INTERVAL_MS, () => {
      this.#isPolling = false;
      if (this.#waiting.size === 0) return;
      this.#startPolling();
      this.#deps.guard.contained("the queue of writes", () => this.#poll());
    });
  }

  #poll(): void {
    const { backlog, clock, timeouts } = this.#deps;
    const delivered = backlog.deliveredIndex();
    for (const ticket of this.#sent) {
      if (ticket.index === null) continue;
      if (ticket.index > delivered) break;
      this.onDelivered(ticket);
    }
    this.#admit();
    const now = clock.now();
    const [oldestWaiting] = this.#waiting;
    const [oldestSent] = this.#sent;
    const since = Math.min(oldestWaiting?.since ?? now, oldestSent?.since ?? now);
    if (now - since >= timeouts.requestMs) this.#reportLate(now);
  }

  #reportLate(now: number): void {
    if (now - this.#lateAt < this.#targetMs) return;
    this.#lateAt = now;
    this.#deps.onLate();
  }
}
