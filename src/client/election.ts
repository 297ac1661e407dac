/** Leader election among client processes. The leader holds the lock with the election's name. */
import type { Caller, CallOptions } from "./caller.ts";
import { QuorateError } from "./error.ts";
import { type Entries, follow, type Followed, type Projection } from "./follow.ts";
import { acquireLock } from "./lock-acquisition.ts";
import { type Guard, holderToken, type Lock, stripOwnerSuffix, lockQueuePrefix } from "./locks.ts";
import { type Entry, validateKey } from "./values.ts";

export interface CampaignOptions {
  /**
   * The time in milliseconds after which a dead leader loses its leadership. Default: 10 seconds.
   */
  readonly ttlMs?: number | undefined;
  /** Aborts the campaign, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The current leader of an election. */
export interface Leader {
  /** The value that the leader passed to `campaign`. */
  readonly candidate: string;
  /** The fencing token, which is greater than that of any earlier leader. */
  readonly token: number;
}

/** The leadership of this process, which is renewed until it resigns. */
export class Leadership {
  /** The fencing token, which is greater than that of any earlier leader. */
  readonly token: number;
  /** Add this comparison to every transaction that only the leader may run. */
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

  /**
   * Gives up the leadership. If this rejects with QuorateError, the leadership expires by its TTL.
   */
  async resign(options: CallOptions = {}): Promise<void> {
    await this.#lock.release(options);
  }

  /** Like `resign`, but ignores a QuorateError. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lock[Symbol.asyncDispose]();
  }
}

export class Election {
  readonly name: string;
  readonly #caller: Caller;
  /** Whether the cluster has ever responded. */
  #hasClusterResponded = false;

  constructor(caller: Caller, name: string) {
    this.name = validateKey("the name of an election", name);
    this.#caller = caller;
  }

  /**
   * Waits without a time limit, and through outages, until this process is the leader. `candidate`
   * identifies it to observers, for example by an address, in up to about 160 characters. Rejects
   * with QuorateError on a permanent error, or if no endpoint has ever accepted a connection.
   */
  async campaign(candidate: string, options: CampaignOptions = {}): Promise<Leadership> {
    const lock = await acquireLock(this.#caller, this.name, {
      ...options,
      owner: candidate,
      waitMs: Number.POSITIVE_INFINITY,
      isClusterKnown: this.#hasClusterResponded,
    });
    this.#hasClusterResponded = true;
    return new Leadership(lock);
  }

  /** Tracks the current leader. The value is null while there is none. */
  async observe(): Promise<Followed<Leader | null>> {
    const view = leaderView(this.#caller, this.name);
    const followed = await follow(this.#caller, { prefix: lockQueuePrefix(this.name) }, view);
    this.#hasClusterResponded = true;
    return followed;
  }
}

/**
 * Derives the leader from the lock queue. The oldest key leads only after it has been claimed by a
 * put while it is the oldest, which never happens for a dead candidate. Claims from before the
 * watch started are not visible in the keys, so they are fetched from a node.
 */
function leaderView(caller: Caller, name: string): Projection<Leader | null> {
  let claimedToken: number | null = null;
  return {
    async onEvent(event, queue, signal) {
      const first = oldestIn(queue);
      if (first === null) return;
      if (event.type === "put" && event.key === first.key) claimedToken = first.createRevision;
      if (event.type !== "synced") return;
      claimedToken = await holderToken(caller, name, { signal }).catch((error: unknown) => {
        // Safe to ignore, because a live leader claims its key again with its next renewal.
        if (error instanceof QuorateError) return claimedToken;
        throw error;
      });
    },
    read(queue) {
      const first = oldestIn(queue);
      if (first === null || first.createRevision !== claimedToken) return null;
      return { candidate: stripOwnerSuffix(first.value), token: first.createRevision };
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
