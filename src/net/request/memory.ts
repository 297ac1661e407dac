/**
 * The budget for memory that clients can make a node hold. It has one pool per purpose, so that
 * large lists cannot block watches, and neither can block small requests.
 *
 * An allocation of any size succeeds while its pool has room, so a pool can be exceeded by one
 * allocation. No address can use a whole pool. When a pool is full, requests whose clients have
 * stopped sending or reading are evicted, except from `kept`. The oldest waiting request proceeds
 * when no other is working, so requests of any permitted size are served without deadlock.
 *
 * - `work`: large bodies, results and responses. When it is full, requests wait.
 * - `buffers`: medium-sized data and waiting input. When it is full, requests are refused.
 * - `unread`: stream messages that clients have not read. When it is full, watches pause.
 * - `kept`: watches, open streams, lock waiters and large headers. When it is full, new ones are
 *   refused.
 */
import { must } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { FairShares } from "../../lib/fair-shares.ts";
import { TransientMap, TransientSet } from "../../lib/transient-map.ts";
import { ServiceError } from "./errors.ts";

export interface MemoryLimits {
  readonly bytesMax: number;
  /** A request can be evicted when its client has made no progress for this long. */
  readonly stallTimeoutMs: number;
  /** Whether the process has this much free memory now. */
  readonly isFree?: (bytes: number) => boolean;
}

/** The share of each pool in the budget. */
const POOLS = {
  /** Large requests, results and responses. Requests queue for this pool. */
  work: 0.3,
  /** Data that is already allocated: small requests and responses, and queued input. */
  buffers: 0.3,
  /** Stream messages that clients have not read. Streams pause while it is full. */
  unread: 0.2,
  /** Watches, lock waiters and large headers, which clients can hold indefinitely. */
  kept: 0.2,
} as const;

export type Pool = keyof typeof POOLS;

/** Paused streams resume only when this fraction of their pool is free, to avoid flapping. */
const RESUME_SHARE = 1 / 8;
/** The interval of the check for stalled requests while a pool is full. */
const EVICT_MS = 100;
/** A client makes progress by sending or reading this much. */
const PROGRESS_BYTES = 64 * 1024;

interface Waiter {
  readonly reservation: Reservation;
  readonly bytes: number;
  /** Called once, with null if the memory is granted. */
  done: (error: ServiceError | null) => void;
}

/** Bytes that several streams may hold. They count once, for the first holder. */
export interface SharedBytes {
  readonly bytes: Uint8Array;
  readonly holder: Reservation;
}

export class MemoryBudget {
  readonly clock: Clock;
  readonly #limits: MemoryLimits;
  readonly #pools: Readonly<Record<Pool, FairShares>>;
  readonly #holders = new TransientSet<Reservation>();
  /**
   * The requests that hold memory and are not waiting for more, so they will eventually release it.
   */
  readonly #working = new TransientSet<Reservation>();
  /** The waiters of each address, oldest ticket first. Empty queues are removed. */
  readonly #queues = new Map<string, Waiter[]>();
  /** The streams that wait for room, with their addresses. */
  readonly #paused = new Map<() => void, string>();
  /** The addresses that were denied buffer memory since the last eviction. */
  readonly #refused = new Set<string>();
  readonly #shared = new TransientMap<Uint8Array, Set<SharedBytes>>();
  #tickets = 0;
  #isEvicting = false;

  constructor(limits: MemoryLimits, clock: Clock) {
    this.clock = clock;
    this.#limits = limits;
    const of = (pool: Pool) => new FairShares(this.sizeOf(pool));
    this.#pools = {
      work: of("work"),
      buffers: of("buffers"),
      unread: of("unread"),
      kept: of("kept"),
    };
  }

  /** The bytes in use, in all pools. */
  get bytes(): number {
    return Object.values(this.#pools).reduce((sum, { taken }) => sum + taken, 0);
  }

  sizeOf(pool: Pool): number {
    return this.#limits.bytesMax * POOLS[pool];
  }

  /** Input or a result that exceeds the `work` pool needs memory that others are not using. */
  canHold(bytes: number, missingBytes = bytes): boolean {
    return bytes <= this.sizeOf("work") || (this.#limits.isFree?.(missingBytes) ?? true);
  }

  hasRoom(pool: Pool, client: string, bytes = 1): boolean {
    const shares = this.#pools[pool];
    if (shares.hasRoom(client, bytes)) return true;
    if (pool === "kept") return false;
    // One client's large allocation must not lock out a client that holds nothing.
    if (shares.heldBy(client) === 0 && shares.taken < 2 * this.sizeOf(pool)) return true;
    if (pool === "buffers") this.#refused.add(client);
    this.#evictLater();
    return false;
  }

  /** Counts more bytes, or fewer if `bytes` is negative. Does not check for room. */
  add(reservation: Reservation, pool: Pool, bytes: number): void {
    const { client, held } = reservation;
    held[pool] += bytes;
    if (held.work + held.buffers + held.unread > 0) this.#holders.add(reservation);
    else this.#holders.delete(reservation);
    if (bytes > 0) return this.#pools[pool].take(client, bytes);
    this.#pools[pool].release(client, -bytes);
    if (pool === "unread") this.#resume();
  }

  share(shared: SharedBytes): void {
    const holders = this.#shared.get(shared.bytes) ?? new Set();
    this.#shared.set(shared.bytes, holders.add(shared));
    if (holders.size === 1) this.add(shared.holder, "unread", shared.bytes.length);
  }

  unshare(shared: SharedBytes): void {
    const { bytes } = shared;
    const holders = must(this.#shared.get(bytes), "the released bytes were not shared");
    const [first] = holders;
    holders.delete(shared);
    if (first !== shared) return;
    const [next] = holders;
    if (next === undefined) this.#shared.delete(bytes);
    else this.add(next.holder, "unread", bytes.length);
    this.add(shared.holder, "unread", -bytes.length);
  }

  /** Calls `run` once when the pool for unread messages has room again. */
  whenRoom(run: () => void, client: string): void {
    this.#paused.set(run, client);
  }

  cancelWhenRoom(run: () => void): void {
    this.#paused.delete(run);
  }

  /**
   * Raises the reservation to `bytes` of the work pool. Returns null if that is done at once. The
   * promise rejects with OVERLOADED at the deadline.
   */
  reserve(reservation: Reservation, bytes: number, deadline: number): Promise<void> | null {
    const { client, waiters } = reservation;
    if (reservation.reserved === 0 && waiters.size === 0) reservation.ticket = this.#tickets++;
    const waiter: Waiter = { reservation, bytes, done: () => {} };
    const queue = this.#queues.get(client) ?? [];
    const isOlder = (other: Waiter) => other.reservation.ticket <= reservation.ticket;
    // A request that holds memory already goes ahead of newer ones, so it can finish and release.
    queue.splice(queue.findLastIndex(isOlder) + 1, 0, waiter);
    this.#queues.set(client, queue);
    waiters.add(waiter);
    this.#working.delete(reservation);
    this.#grant();
    if (!waiters.has(waiter)) return null;
    return new Promise((resolve, reject) => {
      const stopTimer = this.clock.after(deadline - this.clock.now(), () => {
        this.#dequeue(waiter, noMemoryError());
        this.#grant();
      });
      waiter.done = (error) => {
        stopTimer();
        if (error === null) resolve();
        else reject(error);
      };
    });
  }

  /** Rejects the reservation's pending waits. */
  cancel(reservation: Reservation): void {
    for (const waiter of reservation.waiters) this.#dequeue(waiter, noMemoryError());
    this.#grant();
  }

  /** Releases all that the reservation has in the work pool. */
  release(reservation: Reservation): void {
    reservation.reserved = 0;
    this.add(reservation, "work", -reservation.held.work);
    this.#working.delete(reservation);
    this.#grant();
  }

  #grant(): void {
    for (let next = this.#nextWaiter(); next !== null; next = this.#nextWaiter()) {
      const { reservation } = next;
      const more = Math.max(0, next.bytes - reservation.reserved);
      reservation.reserved += more;
      this.add(reservation, "work", more);
      reservation.receiving.restart(this.clock.now());
      this.#dequeue(next, null);
    }
  }

  /** If every request is waiting for memory, the oldest proceeds anyway, to avoid a deadlock. */
  #nextWaiter(): Waiter | null {
    let oldest: Waiter | null = null;
    for (const [client, [first]] of this.#queues) {
      if (first === undefined || !(this.#working.size === 0 || this.hasRoom("work", client)))
        continue;
      if (oldest === null || first.reservation.ticket < oldest.reservation.ticket) oldest = first;
    }
    return oldest;
  }

  #dequeue(waiter: Waiter, error: ServiceError | null): void {
    const { reservation } = waiter;
    const queue = must(this.#queues.get(reservation.client), "the waiter's queue is missing");
    queue.splice(queue.indexOf(waiter), 1);
    if (queue.length === 0) this.#queues.delete(reservation.client);
    reservation.waiters.delete(waiter);
    if (reservation.reserved > 0 && reservation.waiters.size === 0) this.#working.add(reservation);
    waiter.done(error);
  }

  #resume(): void {
    if (this.#paused.size === 0) return;
    if (this.#pools.unread.taken > this.sizeOf("unread") * (1 - RESUME_SHARE)) return;
    this.#wake(() => true);
  }

  #wake(isDue: (client: string) => boolean): void {
    for (const [run, client] of this.#paused) {
      if (!isDue(client)) continue;
      this.#paused.delete(run);
      run();
    }
  }

  #evictLater(): void {
    if (this.#isEvicting) return;
    this.#isEvicting = true;
    this.clock.after(EVICT_MS, () => {
      const refused = [...this.#refused];
      try {
        this.#evict("buffers", refused);
        this.#refused.clear();
        this.#evict("work", [...this.#queues.keys()]);
        this.#evict("unread", [...new Set(this.#paused.values())]);
      } finally {
        this.#isEvicting = false;
        // These checks start the timer again if a request still has no room.
        this.#grant();
        this.#wake((client) => this.hasRoom("unread", client));
      }
    });
  }

  /**
   * Evicts stalled requests, but only from addresses that hold at least as much as the waiting one.
   */
  #evict(pool: Pool, clients: readonly string[]): void {
    if (clients.length === 0) return;
    const shares = this.#pools[pool];
    const until = this.clock.now() - this.#limits.stallTimeoutMs;
    const stalled = [...this.#holders].filter(
      (one) => one.held[pool] > 0 && one.stalledAt <= until,
    );
    for (const victim of stalled.toSorted((a, b) => a.stalledAt - b.stalledAt)) {
      const share = shares.heldBy(victim.client);
      const isBlockedByVictim = (client: string) =>
        shares.heldBy(client) <= share && !this.hasRoom(pool, client);
      if (clients.some(isBlockedByVictim)) victim.evict();
    }
  }
}

/** The memory that one request holds. Only the budget changes the amounts. */
export class Reservation {
  readonly client: string;
  /** Aborts the request, and releases its memory at once. */
  readonly evict: () => void;
  readonly held: Record<Pool, number> = { work: 0, buffers: 0, unread: 0, kept: 0 };
  /** The part of `held.work` that was granted through the queue. */
  reserved = 0;
  /** The position in the queue. Lower tickets are served first. */
  ticket = 0;
  readonly waiters = new Set<Waiter>();
  readonly receiving = new Transfer();
  readonly sending = new Transfer();

  constructor(client: string, evict: () => void) {
    this.client = client;
    this.evict = evict;
  }

  /** When the client last made progress. Infinity: the request is not waiting for its client. */
  get stalledAt(): number {
    // Input is paused while a request waits for memory, so that is not a stall by the client.
    return Math.min(
      this.sending.progressAt,
      this.waiters.size > 0 ? NEVER : this.receiving.progressAt,
    );
  }
}

const NEVER = Number.POSITIVE_INFINITY;

/** The progress of a client in one direction. */
class Transfer {
  /** Infinity: nothing is being transferred. */
  progressAt = NEVER;
  #bytes = 0;

  /** Begins the transfer, or counts bytes of it. */
  advance(now: number, bytes: number): void {
    this.#bytes += bytes;
    if (this.progressAt !== NEVER && this.#bytes < PROGRESS_BYTES) return;
    this.progressAt = now;
    this.#bytes = 0;
  }

  restart(now: number): void {
    if (this.progressAt !== NEVER) this.progressAt = now;
  }

  end(): void {
    this.progressAt = NEVER;
  }
}

export function noMemoryError(): ServiceError {
  const text = "this node has no memory for the request now: try again, or use another node";
  return new ServiceError("OVERLOADED", text);
}
