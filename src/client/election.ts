/** Elections: one of several processes leads. It holds the lock that has the election's name. */
import type { Caller, CallOptions } from "./caller.ts";
import { QuorateError } from "./error.ts";
import { type Entries, follow, type Followed, type View } from "./follow.ts";
import { acquireLock } from "./lock-acquisition.ts";
import { type Guard, holderToken, type Lock, ownerOf, queueOf } from "./locks.ts";
import { type Entry, keyOf } from "./values.ts";

export interface CampaignOptions {
  /** How long the leadership outlives its process, in milliseconds: 10 seconds by default. */
  readonly ttlMs?: number | undefined;
  /** Ends the campaign, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** Who leads. */
export interface Leader {
  /** What it has given to `campaign`. */
  readonly candidate: string;
  /** Greater than that of any earlier leader. */
  readonly token: number;
}

/** The leadership of this process, which is renewed until it resigns. */
export class Leadership {
  /** Greater than that of any earlier leader. */
  readonly token: number;
  /** Compare this in every transaction that only the leader may do. */
  readonly guard: Guard;
  /** Aborted when the leadership may be lost, before another process can lead. */
  readonly signal: AbortSignal;
  readonly #lock: Lock;

  constructor(lock: Lock) {
    this.#lock = lock;
    this.token = lock.token;
    this.guard = lock.guard;
    this.signal = lock.signal;
  }

  /** Throws LOCK_LOST if the leadership may be lost by now. See `Lock.throwIfLost`. */
  throwIfLost(): void {
    this.#lock.throwIfLost();
  }

  /** Lets another process lead. If this rejects with QuorateError, the time to live does. */
  async resign(options: CallOptions = {}): Promise<void> {
    await this.#lock.release(options);
  }

  /** As `resign`, but without an error. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lock[Symbol.asyncDispose]();
  }
}

export class Election {
  readonly name: string;
  readonly #caller: Caller;
  /** Whether the cluster has ever responded. */
  #isKnown = false;

  constructor(caller: Caller, name: string) {
    this.name = keyOf("the name of an election", name);
    this.#caller = caller;
  }

  /**
   * Resolves when this process leads, however long that takes. `candidate` tells others who that
   * is, such as by an address: about 160 characters. It outlasts every outage. Rejects with
   * QuorateError if the cluster refuses, or if no endpoint has ever accepted a connection.
   */
  async campaign(candidate: string, options: CampaignOptions = {}): Promise<Leadership> {
    const lock = await acquireLock(this.#caller, this.name, {
      ...options,
      owner: candidate,
      waitMs: Number.POSITIVE_INFINITY,
      isClusterKnown: this.#isKnown,
    });
    this.#isKnown = true;
    return new Leadership(lock);
  }

  /** Follows who leads; null: nobody does. */
  async observe(): Promise<Followed<Leader | null>> {
    const view = leaderView(this.#caller, this.name);
    const followed = await follow(this.#caller, { prefix: queueOf(this.name) }, view);
    this.#isKnown = true;
    return followed;
  }
}

/**
 * The oldest key in the queue leads once it is claimed, by a put while it is the oldest. The key of
 * a dead candidate is never claimed. Only a node knows about puts before the watch.
 */
function leaderView(caller: Caller, name: string): View<Leader | null> {
  let claimedToken: number | null = null;
  return {
    async onEvent(event, queue, signal) {
      const first = oldestIn(queue);
      if (first === null) return;
      if (event.type === "put" && event.key === first.key) claimedToken = first.createRevision;
      if (event.type !== "synced") return;
      claimedToken = await holderToken(caller, name, { signal }).catch((error: unknown) => {
        // A living leader claims its key again with its next renewal.
        if (error instanceof QuorateError) return claimedToken;
        throw error;
      });
    },
    read(queue) {
      const first = oldestIn(queue);
      if (first === null || first.createRevision !== claimedToken) return null;
      return { candidate: ownerOf(first.value), token: first.createRevision };
    },
    isSame: (before, now) => before?.token === now?.token,
  };
}

function oldestIn(queue: Entries): Entry | null {
  let first = null;
  for (const entry of queue.values()) {
    if (first === null || entry.createRevision < first.createRevision) first = entry;
  }
  return first;
}
