/**
 * Counts the memory that slow clients occupy: request bodies that are being received, responses and
 * events that were not read yet, and data that was replaced during a backup. All clients share one
 * limit, and a single client cannot use all of it. If a client has no room left, its oldest request
 * is aborted.
 */
import { must } from "../lib/assert.ts";
import { Shares } from "../lib/shares.ts";
import type { Clock } from "../lib/clock.ts";

/**
 * Smaller data is not counted, as a connection has only a few such pieces. Streams of gRPC can have
 * many, and count them in batches.
 */
export const UNCOUNTED_BYTES = 1024;
/** This part of the limit must be free before waiting requests continue, not a single byte. */
const FREE_PART = 1 / 8;

export interface MemoryLimits {
  readonly bytesMax: number;
  /** A request is not aborted before it has occupied memory for this long. */
  readonly patienceMs: number;
}

/** `address` may be a getter, as it is not always needed. */
export interface Client {
  readonly address: string;
}

/** Bytes, or an object that represents as many bytes of other memory. */
export interface Sized {
  readonly length: number;
}

interface Held {
  readonly by: Holding;
  readonly startedAt: number;
}

/** The memory that all clients of a node occupy, on every front end. */
export class ClientMemory {
  readonly #limits: MemoryLimits;
  readonly #clock: Pick<Clock, "now">;
  readonly #shares: Shares;
  /** The oldest first. Watchers can share the same bytes, which count for the first of them. */
  readonly #holders = new Map<Sized, Set<Held>>();
  readonly #waiting = new Set<() => void>();

  constructor(limits: MemoryLimits, clock: Pick<Clock, "now">) {
    this.#limits = limits;
    this.#clock = clock;
    this.#shares = new Shares(limits.bytesMax);
  }

  get bytes(): number {
    return this.#shares.taken;
  }

  /**
   * Whether the client may occupy more memory. Data of any size fits if the client has a part of
   * its share left. May abort old requests of the same client to make room.
   */
  hasRoomFor(client: Client, bytes = Number.POSITIVE_INFINITY): boolean {
    // While less than half is used, every client has room, and its address is not needed.
    if (bytes <= UNCOUNTED_BYTES || this.bytes < this.#limits.bytesMax / 2) return true;
    const { address } = client;
    while (!this.#shares.hasRoom(address)) {
      const oldest = this.#oldestOf(address);
      if (oldest === null) return false;
      oldest.giveUp();
    }
    return true;
  }

  /** Counts the data until the returned function is called. Only `Holding` calls this. */
  hold(what: Sized, by: Holding): () => void {
    const held = { by, startedAt: this.#clock.now() };
    const holders = this.#holders.get(what) ?? new Set();
    if (holders.size === 0) {
      this.#holders.set(what, holders);
      this.#shares.take(by.client.address, what.length);
    }
    holders.add(held);
    return () => {
      if (holders.has(held)) this.#release(what, held);
    };
  }

  /** Calls `run` once when there is room again, even if this was called several times with it. */
  whenRoom(run: () => void): void {
    this.#waiting.add(run);
  }

  /** Cancels `whenRoom`. */
  forget(run: () => void): void {
    this.#waiting.delete(run);
  }

  #release(what: Sized, held: Held): void {
    const holders = must(this.#holders.get(what), "what is released was held");
    const [first] = holders;
    holders.delete(held);
    if (first !== held) return;
    this.#shares.give(held.by.client.address, what.length);
    const [next] = holders;
    if (next !== undefined) return this.#shares.take(next.by.client.address, what.length);
    this.#holders.delete(what);
    this.#wake();
  }

  #oldestOf(address: string): Holding | null {
    const until = this.#clock.now() - this.#limits.patienceMs;
    for (const holders of this.#holders.values()) {
      for (const { by, startedAt } of holders) {
        if (startedAt > until) return null;
        if (by.client.address === address) return by;
      }
    }
    return null;
  }

  #wake(): void {
    if (this.#waiting.size === 0) return;
    if (this.bytes > this.#limits.bytesMax * (1 - FREE_PART)) return;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const run of waiting) run();
  }
}

/** The memory that one request occupies. */
export class Holding {
  readonly client: Client;
  readonly #memory: ClientMemory;
  readonly #onGivenUp: () => void;
  readonly #releases = new Set<() => void>();
  #grown = 0;

  /** `onGivenUp` must abort the request, as there is no room for it any more. */
  constructor(memory: ClientMemory, client: Client, onGivenUp: () => void) {
    this.#memory = memory;
    this.client = client;
    this.#onGivenUp = onGivenUp;
  }

  /** Counts the data until the returned function or `end` is called. */
  add(what: Sized): () => void {
    if (what.length <= UNCOUNTED_BYTES) return nothing;
    const release = this.#memory.hold(what, this);
    this.#releases.add(release);
    return () => {
      this.#releases.delete(release);
      release();
    };
  }

  /** Counts one thing that grows and now has this size. Aborts the request if there is no room. */
  growTo(bytes: number): void {
    const more = bytes - this.#grown;
    if (more <= UNCOUNTED_BYTES) return;
    this.#grown = bytes;
    this.add({ length: more });
    if (!this.#memory.hasRoomFor(this.client)) this.giveUp();
  }

  /** The request occupies no memory any more. */
  end(): void {
    for (const release of this.#releases) release();
    this.#releases.clear();
  }

  /** Aborts the request to make room for others. */
  giveUp(): void {
    this.end();
    this.#onGivenUp();
  }
}

function nothing(): void {}
