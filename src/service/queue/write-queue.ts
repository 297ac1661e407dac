/**
 * Sends a node's writes to the leader, and holds them back while the network between the members
 * cannot carry them soon (docs/DESIGN-NOTES.md#busy-clients). A write that waits here is not in any
 * log, so it can be withdrawn, and it delays no renewal.
 *
 * A write is *in transit* from its sending until its entry has crossed the network. Disks do not
 * count, so slow disks do not reduce the throughput.
 */
import type { Backlog } from "../../core/driver/backlog.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { ENTRY_HEADER_BYTES } from "../../core/raft/entry.ts";
import type { ProposalRefusal } from "../../core/raft/message.ts";
import type { Index, NodeId, Position, Term } from "../../core/raft/types.ts";
import { must } from "../../lib/assert.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Guard } from "../../lib/guard.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { TransientSet } from "../../lib/transient-map.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import { FORWARD_COUNT_MAX } from "../../net/peer/wire/protocol.ts";
import { CallSlots } from "../leader/call-slots.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";
import { LateWrites } from "./late-writes.ts";
import { WriteWindow } from "./write-window.ts";

export interface WriteQueueDeps {
  readonly node: Pick<RaftNode<unknown>, "submit"> & {
    readonly backlog: Pick<Backlog, "deliveredIndex">;
  };
  readonly calls: Pick<PeerCalls, "forward">;
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
  readonly guard: Guard;
  readonly timeouts: Pick<Timeouts, "congestionMs" | "peerMs" | "requestMs">;
  readonly callTimeoutMs: number;
  readonly windowBytesMin: number;
  /** Whether the leader may use its reserve for these writes. */
  readonly isUrgent: boolean;
  /** Called repeatedly while writes are late, with whether they take long to reach the leader. */
  readonly onLate: (forwardsSlowly: boolean) => void;
}

/**
 * The log position of a command, or the reason why it was rejected. After a PeerCallError with
 * `sent`, the leader may or may not have appended the command.
 */
export type ProposalResult = Position | ProposalRefusal | PeerCallError;

/** Exactly one of the methods is called, unless the write is withdrawn. */
export interface QueuedWrite {
  readonly command: Uint8Array;
  readonly deadline: Millis;
  onReply(reply: ProposalResult, ticket: Ticket): void;
  /** The write was not sent, because it could not end by its deadline. */
  onTooLate(): void;
}

/** A write's place in the queue, and then in the window. */
export interface Ticket {
  readonly write: QueuedWrite;
  readonly bytes: number;
  readonly addedAt: number;
  sentAt: number;
  /** The term in which it was sent. */
  term: Term | null;
  /** The index of its entry, if the leader has reported it. */
  index: Index | null;
}

/** How often the queue asks which entries have crossed the network, while writes wait. */
const POLL_INTERVAL_MS = 10;
/** A write is expected to need at most this multiple of the time that the last one needed. */
const LATENCY_MARGIN = 1.5;
/** Two calls run at once under load, so that the leader always has work. */
const CALL_LIMITS = { callsMax: 8, immediateCalls: 2 };
/** A call that has reached this size takes no more writes. */
const BATCH_BYTES_MAX = 4 * 1024 * 1024;

export class WriteQueue {
  readonly #deps: WriteQueueDeps;
  /** How long a write should be in transit at most. It allows for several round trips. */
  readonly #targetMs: number;
  readonly #window: WriteWindow;
  readonly #slots: CallSlots;
  readonly #late: LateWrites;
  readonly #waiting = new TransientSet<Ticket>();
  #waitingBytes = 0;
  readonly #sent = new TransientSet<Ticket>();
  /** No write in transit was sent before this time. */
  #oldestSentAt = 0;
  #isPolling = false;
  #isDeferred = false;

  constructor(deps: WriteQueueDeps) {
    const { timeouts, windowBytesMin, leaders } = deps;
    this.#deps = deps;
    this.#targetMs = timeouts.peerMs / 2;
    this.#window = new WriteWindow({
      targetMs: this.#targetMs,
      minBytes: windowBytesMin,
      // Renewals must not slow down because other writes have filled the link.
      mayShrink: !deps.isUrgent,
    });
    this.#slots = new CallSlots(deps, CALL_LIMITS, () => this.#dispatch());
    this.#late = new LateWrites(timeouts, windowBytesMin, () => deps.onLate(this.#forwardsSlowly));
    let known = leaders.now;
    leaders.listen(() => {
      const { term, leader } = known;
      known = leaders.now;
      if (known.term !== term || known.leader !== leader) this.#onLeaderChange();
    });
  }

  /** Whether the next write has to wait for the network. */
  isFull(now: number = this.#deps.clock.now()): boolean {
    return this.#hasOverdueWrite(now) || this.#window.isFullAt(now);
  }

  /** Sends the write when the window has room, after those that already wait. */
  add(write: QueuedWrite): Ticket {
    const { clock, leaders } = this.#deps;
    const now = clock.now();
    const bytes = ENTRY_HEADER_BYTES + write.command.length;
    const ticket = { write, bytes, addedAt: now, sentAt: now, term: null, index: null };
    if (leaders.leader === leaders.self && this.#waiting.size === 0 && !this.isFull(now)) {
      this.#noteSent(ticket, now);
      this.#propose(ticket);
      return ticket;
    }
    this.#waiting.add(ticket);
    this.#waitingBytes += bytes;
    this.#dispatchSoon();
    return ticket;
  }

  /**
   * The write's request has ended. Returns true if the write was still waiting, and so is never
   * sent. A write in transit stays in the window, because it still fills the links.
   */
  withdraw(ticket: Ticket): boolean {
    const now = this.#deps.clock.now();
    if (this.#sent.has(ticket)) {
      this.#noteDeliveries();
      this.#startPolling();
    }
    this.#checkOldest(now);
    if (!this.#leave(ticket)) return false;
    this.#late.onUnsent(ticket.bytes, now);
    return true;
  }

  /** The write's entry has crossed the network. */
  onDelivered(ticket: Ticket): void {
    if (this.#release(ticket))
      this.#window.onDelivered(ticket.bytes, ticket.sentAt, this.#deps.clock.now());
  }

  /** An overdue write shows that the link is full, long before its delivery shrinks the window. */
  #hasOverdueWrite(now: number): boolean {
    if (this.#deps.isUrgent || this.#window.isNearlyEmpty) return false;
    if (now - this.#oldestSentAt <= this.#targetMs) return false;
    this.#noteDeliveries();
    const [oldest] = this.#sent;
    this.#oldestSentAt = oldest?.sentAt ?? now;
    return now - this.#oldestSentAt > this.#targetMs;
  }

  #leave(ticket: Ticket): boolean {
    if (!this.#waiting.delete(ticket)) return false;
    this.#waitingBytes -= ticket.bytes;
    if (this.#waiting.size === 0) this.#window.onDrained();
    return true;
  }

  #release(ticket: Ticket): boolean {
    if (!this.#sent.delete(ticket)) return false;
    this.#window.onReleased(ticket.bytes);
    this.#dispatchSoon();
    return true;
  }

  /** The entries of an earlier leader may never arrive. */
  #onLeaderChange(): void {
    for (const ticket of this.#sent) this.#release(ticket);
    this.#window.onDrained();
    this.#dispatchSoon();
  }

  /** Writes from the same event loop iteration share a call. */
  #dispatchSoon(): void {
    if (this.#isDeferred || this.#waiting.size === 0) return;
    this.#isDeferred = true;
    this.#deps.clock.defer(() => {
      this.#isDeferred = false;
      this.#deps.guard.contained("the queue of writes", () => this.#dispatch());
    });
  }

  #dispatch(): void {
    const { leader, self } = this.#deps.leaders;
    if (leader === null) return;
    while (this.#waiting.size > 0 && !this.isFull()) {
      if (leader !== self && !this.#slots.isFree(leader)) break;
      const batch = this.#takeBatch();
      if (leader === self) for (const ticket of batch) this.#propose(ticket);
      else if (batch.length > 0) this.#slots.occupy(leader, this.#forward(leader, batch));
    }
    if (this.#waiting.size === 0 || !this.isFull()) return;
    const [oldest] = this.#sent;
    if (oldest !== undefined) this.#window.onFull(oldest.sentAt);
    this.#startPolling();
  }

  #takeBatch(): readonly Ticket[] {
    const now = this.#deps.clock.now();
    const batch: Ticket[] = [];
    let batchBytes = 0;
    for (const ticket of this.#waiting) {
      const isBatchFull = batchBytes >= BATCH_BYTES_MAX || batch.length === FORWARD_COUNT_MAX;
      if (isBatchFull || this.#window.isFullAt(now)) break;
      if (this.#isTooLate(ticket, now)) {
        this.withdraw(ticket);
        ticket.write.onTooLate();
      } else {
        this.#leave(ticket);
        this.#noteSent(ticket, now);
        batch.push(ticket);
        batchBytes += ticket.bytes;
      }
    }
    return batch;
  }

  /**
   * Under a lasting overload, every write reaches the front shortly before its deadline, and all
   * would time out in transit. So such a write leaves its room to those behind it.
   */
  #isTooLate({ write, bytes, addedAt }: Ticket, now: number): boolean {
    const leftMs = write.deadline - now;
    if (leftMs <= 0) return true;
    if (leftMs >= Math.min(now - addedAt, LATENCY_MARGIN * this.#window.latencyMs)) return false;
    return this.#waitingBytes > bytes && this.#waitingBytes >= this.#window.bytesAt(now);
  }

  #noteSent(ticket: Ticket, now: number): void {
    ticket.sentAt = now;
    ticket.term = this.#deps.leaders.now.term;
    this.#sent.add(ticket);
    this.#window.onSent(ticket.bytes, now);
    this.#late.onSent(ticket.bytes);
  }

  #propose(ticket: Ticket): void {
    const { node, isUrgent } = this.#deps;
    node.submit([ticket.write.command], (reply) => this.#onReply(ticket, reply), isUrgent);
  }

  /** A write is forwarded at most one hop: the receiver replies even if it is not the leader. */
  async #forward(leader: NodeId, batch: readonly Ticket[]): Promise<void> {
    const { calls, callTimeoutMs } = this.#deps;
    const commands = batch.map(({ write }) => write.command);
    const reply = await calls.forward(leader, commands, callTimeoutMs).catch(asCallError);
    for (const [at, ticket] of batch.entries()) {
      if (reply instanceof PeerCallError) this.#onReply(ticket, reply);
      else if (reply.type === "refused") this.#onReply(ticket, reply.reason);
      else this.#onReply(ticket, must(reply.positions[at], "a write has no position"));
    }
  }

  #onReply(ticket: Ticket, reply: ProposalResult): void {
    if (typeof reply === "string" || reply instanceof PeerCallError) this.#release(ticket);
    else ticket.index = reply.index;
    ticket.write.onReply(reply, ticket);
  }

  #checkOldest(now: number): void {
    const [oldest] = this.#sent.size > 0 ? this.#sent : this.#waiting;
    if (oldest !== undefined) this.#late.onOldest(oldest.addedAt, now);
  }

  /** Whether the oldest write in transit stays unreceived by the leader. */
  get #forwardsSlowly(): boolean {
    const { clock, timeouts } = this.#deps;
    const [oldest] = this.#sent;
    return oldest?.index === null && clock.now() - oldest.sentAt >= timeouts.congestionMs;
  }

  #startPolling(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    this.#deps.clock.after(POLL_INTERVAL_MS, () => {
      this.#isPolling = false;
      this.#deps.guard.contained("the queue of writes", () => this.#poll());
    });
  }

  /** Continues while writes wait, or the oldest one in transit has no request to end it. */
  #poll(): void {
    this.#noteDeliveries();
    this.#dispatch();
    const now = this.#deps.clock.now();
    const [oldest] = this.#sent;
    if (oldest !== undefined && oldest.write.deadline <= now) this.#startPolling();
    // A single large write that delays no other write is no reason for a handover.
    if (this.#waiting.size > 0) this.#checkOldest(now);
  }

  #noteDeliveries(): void {
    const delivered = this.#deps.node.backlog.deliveredIndex();
    for (const ticket of this.#sent) {
      if (ticket.index === null) continue;
      if (ticket.index > delivered) break;
      this.onDelivered(ticket);
    }
  }
}
