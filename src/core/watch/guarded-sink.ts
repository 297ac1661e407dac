/** Isolates an exception in one client's sink from the other watches and the store. */
import type { Guard } from "../../lib/guard.ts";
import type { Fragment } from "./batch.ts";
import type { WatchSink, WatchFailure } from "./watcher.ts";

const WHAT = "a watch";

export class GuardedSink implements WatchSink {
  readonly #sink: WatchSink;
  readonly #guard: Guard;
  readonly #close: () => void;

  /** If the sink throws, `close` ends its watch, and its connection is aborted. */
  constructor(sink: WatchSink, guard: Guard, close: () => void) {
    this.#sink = sink;
    this.#guard = guard;
    this.#close = close;
  }

  hasRoom(): boolean {
    return this.#call(() => this.#sink.hasRoom());
  }

  events(fragment: Fragment): boolean {
    return this.#call(() => this.#sink.events(fragment));
  }

  progress(revision: number): boolean {
    return this.#call(() => this.#sink.progress(revision));
  }

  keepAlive(): boolean {
    return this.#call(() => this.#sink.keepAlive());
  }

  fail(failure: WatchFailure): void {
    this.#call(() => {
      this.#sink.fail(failure);
      return false;
    });
  }

  abort(): void {
    this.#guard.contained(WHAT, () => this.#sink.abort());
  }

  #call(call: () => boolean): boolean {
    const takesMore = this.#guard.contained(WHAT, call);
    if (takesMore !== undefined) return takesMore;
    this.#close();
    this.abort();
    return false;
  }
}
