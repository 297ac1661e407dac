/** A copy of a key, or of all keys with a prefix, that a watch keeps up to date. */
import type { Caller } from "./caller.ts";
import type { Entry } from "./values.ts";
import { watch, type WatchOptions } from "./watch.ts";
import type { WatchEvent } from "./watch-stream.ts";

export type Entries = ReadonlyMap<string, Entry>;

/** What a `Followed` makes of the watched keys. */
export interface View<T> {
  readonly read: (entries: Entries) => T;
  /** Called before `read`, with each event from `synced` on. */
  readonly onEvent?: (event: WatchEvent, entries: Entries, signal: AbortSignal) => Promise<void>;
  /** Whether nobody has to be told of the new value. */
  readonly isSame: (before: T, now: T) => boolean;
}

/**
 * A value that follows the cluster until it is closed, and keeps the process alive until then. Its
 * iterator returns the present value, and then each new one. It skips values if the loop is slow,
 * and rejects with QuorateError if the cluster refuses to go on, such as with PERMISSION_DENIED.
 */
export class Followed<T> {
  #value: T;
  #isStale = true;
  /** How many values there were. */
  #count = 0;
  #next = Promise.withResolvers<void>();
  /** Null: it goes on. */
  #end: { readonly error: unknown } | null = null;
  readonly #closing = new AbortController();

  constructor(caller: Caller, range: Pick<WatchOptions, "key" | "prefix">, view: View<T>) {
    this.#value = view.read(new Map());
    void this.#run(caller, range, view);
  }

  /** The last value that is known. */
  get value(): T {
    return this.#value;
  }

  /**
   * Whether changes may be missing, since no node sends them at present. A connection that breaks
   * without a sign is noticed after 45 seconds at the latest.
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

  /** Ends the watch, and the loops over this. The value stays. */
  close(): void {
    this.#closing.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #run(
    caller: Caller,
    range: Pick<WatchOptions, "key" | "prefix">,
    view: View<T>,
  ): Promise<void> {
    const { signal } = this.#closing;
    const onCurrent = (isCurrent: boolean) => (this.#isStale = !isCurrent);
    // Until the first value, nobody has this object and could close it.
    const mayRetry = () => this.#count > 0;
    const options = { ...range, initial: true, signal, onCurrent, mayRetry };
    let entries = new Map<string, Entry>();
    let isWhole = false;
    try {
      for await (const event of watch(caller, options)) {
        if (event.type === "progress") continue;
        if (event.type === "put") entries.set(event.key, event);
        if (event.type === "delete" || event.type === "expire") entries.delete(event.key);
        if (event.type === "reset") {
          entries = new Map();
          isWhole = false;
        }
        if (event.type === "synced") {
          isWhole = true;
          this.#isStale = false;
        }
        if (!isWhole) continue;
        if (view.onEvent !== undefined) await view.onEvent(event, entries, signal);
        this.#publish(view, entries);
      }
    } catch (error) {
      this.#end = { error }; // For the loops over this.
      this.#next.resolve();
    }
  }

  #publish({ read, isSame }: View<T>, entries: Entries): void {
    const before = this.#value;
    this.#value = read(entries);
    if (this.#count > 0 && isSame(before, this.#value)) return;
    this.#count += 1;
    this.#next.resolve();
    this.#next = Promise.withResolvers();
  }
}

/** Resolves when the value is known. Rejects with QuorateError. */
export async function follow<T>(
  caller: Caller,
  range: Pick<WatchOptions, "key" | "prefix">,
  view: View<T>,
): Promise<Followed<T>> {
  const followed = new Followed(caller, range, view);
  for await (const _ of followed) break;
  return followed;
}

/** Follows the text of one key; null: there is no such key. */
export function followKey(caller: Caller, key: string): Promise<Followed<string | null>> {
  const read = (entries: Entries) => entries.get(key)?.value ?? null;
  return follow(caller, { key }, { read, isSame: Object.is });
}

/** Follows all keys with a prefix. The map is always the same one until changes were missed. */
export function followPrefix(caller: Caller, prefix: string): Promise<Followed<Entries>> {
  return follow(caller, { prefix }, { read: (entries) => entries, isSame: () => false });
}
