/** Leader election among client processes. The leader holds the lock with the election's name. */
import { validateKey, validateOptions, validateString } from "../arguments.ts";
import type { NoOptions } from "../transport/call.ts";
import type { Caller, CallOptions } from "../transport/caller.ts";
import { follow, type Followed } from "../watch/follow.ts";
import { OPTIONS } from "../known-fields.ts";
import { type Leader, leaderView } from "./leader-view.ts";
import { acquireLock } from "./lock-acquisition.ts";
import { type Guard, type Lock, lockQueuePrefix } from "./locks.ts";

export interface CampaignOptions {
  /**
   * The time in milliseconds after which a dead leader loses its leadership. Default: 10 seconds.
   */
  readonly ttlMs?: number | undefined;
  /** Aborts the campaign, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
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

  /** Gives up the leadership. See `Lock.release` for its retries and errors. */
  async resign(options: CallOptions = {}): Promise<void> {
    await this.#lock.release(options);
  }

  /** Like `resign`, but a QuorateError causes only a process warning. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lock[Symbol.asyncDispose]();
  }
}

export class Election {
  readonly name: string;
  readonly #caller: Caller;

  constructor(caller: Caller, name: string) {
    this.name = validateKey("the name of an election", name);
    this.#caller = caller;
  }

  /**
   * Waits without a time limit, and through outages, until this process is the leader. `candidate`
   * identifies it to observers, for example by an address, in up to about 160 characters. Rejects
   * with QuorateError on a permanent error, or if this client has never reached a node.
   */
  async campaign(candidate: string, options: CampaignOptions = {}): Promise<Leadership> {
    validateOptions(options, OPTIONS.campaign);
    const lock = await acquireLock(this.#caller, this.name, {
      ttlMs: options.ttlMs,
      signal: options.signal,
      owner: validateString("the candidate", candidate),
      waitMs: Number.POSITIVE_INFINITY,
    });
    return new Leadership(lock);
  }

  /** Tracks the current leader. The value is null while there is none. */
  async observe(options: NoOptions = {}): Promise<Followed<Leader | null>> {
    validateOptions(options, OPTIONS.none);
    const prefix = lockQueuePrefix(this.name);
    return follow(this.#caller, { prefix }, leaderView(this.#caller, prefix));
  }
}
