/** A copy of a key, or of all keys with a prefix, that a watch keeps up to date. */
import type { Caller } from "../transport/caller.ts";
import { Freshness } from "./freshness.ts";
import { LinkedController } from "../linked-controller.ts";
import type { Entry } from "../values.ts";
import { batchesOf, checkOptions, rangeOf, type WatchHooks, type WatchOptions } from "./watch.ts";
import type { Batch } from "./watch-stream.ts";

export type Entries = ReadonlyMap<string, Entry>;

/** Derives the value of a `Followed` from the watched keys. */
export interface Projection<T> {
  /** Called with the keys at a revision: after each list, and with the events of each change. */
  readonly read: (entries: Entries, revision: number, events?: Batch["events"]) => T;
  /** Called between each list and its `read`. It may reorder the entries. */
  readonly prepare?: (
    entries: Map<string, Entry>,
    list: { readonly revision: number; readonly signal: AbortSignal },
  ) => Promise<void>;
  /** Whether two values are equal, in which case iterators are not notified. */
  readonly isSame: (before: T, now: T) => boolean;
}

/**
 * A local value that tracks the cluster, and keeps the process alive, until it is closed. Its
 * iterator yields the current value and then each new one, and skips values if the consumer is
 * slow. It rejects with QuorateError after a permanent error, such as PERMISSION_DENIED.
 */
export class Followed<T> {
  #value: T;
  /** The number of values published so far. */
  #count = 0;
  #next = Promise.withResolvers<void>();
  /** The error that ended the watch, or null while the watch runs. */
  #end: { readonly error: unknown } | null = null;
  readonly #closing = new AbortController();
  /** Also aborted after a permanent error. */
  readonly #running = new LinkedController(this.#closing.signal);
  readonly #freshness: Freshness;

  constructor(caller: Caller, range: Pick<WatchOptions, "key" | "prefix">, view: Projection<T>) {
    checkOptions(range);
    this.#value = view.read(new Map(), 0);
    this.#freshness = new Freshness(caller, rangeOf(range), this.#running.signal);
    void this.#run(caller, range, view);
  }

  /** The latest known value, which is the cluster's state at one revision. */
  get value(): T {
    return this.#value;
  }

  /**
   * Whether the value may be outdated. While this is false, the value includes every change that
   * was acknowledged more than 30 seconds ago.
   */
  get isStale(): boolean {
    return this.#freshness.isStale;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, void> {
    for (let seen = 0; ; ) {
      while (seen === this.#count && this.#end === null) await this.#next.promise;
      if (this.#closing.signal.aborted) return;
      if (seen === this.#count) throw this.#end?.error;
      seen = this.#count;
      yield this.#value;
    }
  }

  /** Stops the watch and ends all iterators. The last value remains readable. */
  close(): void {
    this.#closing.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #run(
    caller: Caller,
    range: Pick<WatchOptions, "key" | "prefix">,
    view: Projection<T>,
  ): Promise<void> {
    const { signal } = this.#running;
    let entries = new Map<string, Entry>();
    let isSynced = false;
    const hooks: WatchHooks = {
      // No retries before the first value: the caller cannot close this object until then.
      mayRetry: () => this.#count > 0,
      onListed: async (listed) => {
        await view.prepare?.(entries, { revision: listed.revision, signal });
        isSynced = true;
        this.#publish(view, view.read(entries, listed.revision));
        this.#freshness.onListed(listed);
      },
      wantsConfirmations: this.#freshness.wantsConfirmations,
      onOpen: (stream) => this.#freshness.onOpen(stream),
      onData: () => this.#freshness.onData(),
      onDisconnect: () => this.#freshness.onDisconnect(),
    };
    try {
      // This body must not await: other code could then see a part of a revision.
      for await (const batch of batchesOf(caller, { ...range, initial: true, signal, hooks })) {
        for (const event of batch.events) {
          if (event.type === "put") entries.set(event.key, event);
          if (event.type === "delete" || event.type === "expire") entries.delete(event.key);
          if (event.type === "reset") {
            entries = new Map();
            isSynced = false;
          }
        }
        if (!isSynced) continue;
        const hasChanges = batch.events.some((event) => "key" in event);
        if (hasChanges) this.#publish(view, view.read(entries, batch.revision, batch.events));
        this.#freshness.onApplied(batch);
      }
    } catch (error) {
      this.#running.abort();
      this.#end = { error }; // The iterators rethrow it.
      this.#next.resolve();
    }
  }

  #publish({ isSame }: Projection<T>, value: T): void {
    const before = this.#value;
    this.#value = value;
    if (this.#count > 0 && isSame(before, this.#value)) return;
    this.#count += 1;
    this.#next.resolve();
    this.#next = Promise.withResolvers();
  }
}

/** Creates a `Followed`, and waits for its first value. Rejects with QuorateError. */
export async function follow<T>(
  caller: Caller,
  range: Pick<WatchOptions, "key" | "prefix">,
  view: Projection<T>,
): Promise<Followed<T>> {
  const followed = new Followed(caller, range, view);
  for await (const _ of followed) break;
  return followed;
}

/** Follows the value of one key, which is null while the key does not exist. */
export function followKey(caller: Caller, key: string): Promise<Followed<string | null>> {
  const read = (entries: Entries) => entries.get(key)?.value ?? null;
  return follow(caller, { key }, { read, isSame: Object.is });
}

/** Follows all keys with a prefix. The map is updated in place, and replaced after a reset. */
export function followPrefix(caller: Caller, prefix: string): Promise<Followed<Entries>> {
  return follow(caller, { prefix }, { read: (entries) => entries, isSame: () => false });
}
