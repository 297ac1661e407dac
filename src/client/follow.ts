/** A copy of a key, or of all keys with a prefix, that a watch keeps up to date. */
import type { Caller } from "./caller.ts";
import type { Entry } from "./values.ts";
import { watch, type WatchOptions } from "./watch.ts";
import type { WatchEvent } from "./watch-stream.ts";

export type Entries = ReadonlyMap<string, Entry>;

/** Derives the value of a `Followed` from the watched keys. */
export interface Projection<T> {
  readonly read: (entries: Entries) => T;
  /** Called before `read`, with each event from `synced` on. */
  readonly onEvent?: (event: WatchEvent, entries: Entries, signal: AbortSignal) => Promise<void>;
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
  #isStale = true;
  /** The number of values published so far. */
  #count = 0;
  #next = Promise.withResolvers<void>();
  /** The error that ended the watch, or null while the watch runs. */
  #end: { readonly error: unknown } | null = null;
  readonly #closing = new AbortController();

  constructor(caller: Caller, range: Pick<WatchOptions, "key" | "prefix">, view: Projection<T>) {
    this.#value = view.read(new Map());
    void this.#run(caller, range, view);
  }

  /** The latest known value. */
  get value(): T {
    return this.#value;
  }

  /**
   * Whether the value may be outdated because the watch is disconnected. A silently dropped
   * connection is detected within 45 seconds.
   */
  get isStale(): boolean {
    return this.#isStale;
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
    const { signal } = this.#closing;
    const onCurrent = (isCurrent: boolean) => (this.#isStale = !isCurrent);
    // No retries before the first value: the caller cannot close this object until then.
    const mayRetry = () => this.#count > 0;
    const options = { ...range, initial: true, signal, onCurrent, mayRetry };
    let entries = new Map<string, Entry>();
    let isSynced = false;
    try {
      for await (const event of watch(caller, options)) {
        if (event.type === "progress") continue;
        if (event.type === "put") entries.set(event.key, event);
        if (event.type === "delete" || event.type === "expire") entries.delete(event.key);
        if (event.type === "reset") {
          entries = new Map();
          isSynced = false;
        }
        if (event.type === "synced") {
          isSynced = true;
          this.#isStale = false;
        }
        if (!isSynced) continue;
        if (view.onEvent !== undefined) await view.onEvent(event, entries, signal);
        this.#publish(view, entries);
      }
    } catch (error) {
      this.#end = { error }; // The iterators rethrow it.
      this.#next.resolve();
    }
  }

  #publish({ read, isSame }: Projection<T>, entries: Entries): void {
    const before = this.#value;
    this.#value = read(entries);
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
