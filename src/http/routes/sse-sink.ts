/** Sends the events of a watch as Server-Sent Events. */
import type { ServerResponse } from "node:http";
import type { KeyValue } from "../../core/kv/mvcc/version.ts";
import type { Fragment } from "../../core/watch/batch.ts";
import type { Watch } from "../../core/watch/hub.ts";
import type { WatchSink, WatchFailure } from "../../core/watch/watcher.ts";
import { abortResponse } from "../../net/listener/client.ts";
import type { RequestScope } from "../../net/request/scope.ts";
import {
  KEEP_ALIVE_COMMENT,
  encodeBookmark,
  encodeConfirmation,
  encodeFailure,
  encodeKeys,
  STREAM_START,
} from "./sse.ts";
import { type Framing, startFraming, UNFRAMED } from "./sse-framing.ts";

/** How long a client may take to read the last event. */
const LINGER_MS = 5_000;

/** Send the response headers before calling `begin`. Only this sink may write the body. */
export class SseSink implements WatchSink {
  readonly #response: ServerResponse;
  readonly #scope: RequestScope;
  #watch: Watch | null = null;
  #framing: Framing = UNFRAMED;
  #isPaused = false;
  /** While the existing keys are sent, changes are held back. */
  #isListing = false;
  /** The `synced` event takes the place of the first progress event. */
  #skipsProgress = false;
  /** The read that the first progress event from its revision on reports. */
  #confirmation: { readonly revision: number; readonly confirmedMs: number } | null = null;

  constructor(response: ServerResponse, scope: RequestScope) {
    this.#response = response;
    this.#scope = scope;
  }

  /** Starts the stream. The watch is resumed whenever the response drains. */
  begin(watch: Watch): void {
    this.#watch = watch;
    this.#framing = startFraming(this.#response);
    this.#write(STREAM_START);
  }

  /** Sends the keys that exist at `revision`, then `synced`. Call it right after `begin`. */
  async list(pages: AsyncIterable<readonly KeyValue[]>, revision: number): Promise<void> {
    const { response } = this.#scope;
    this.#isListing = true;
    this.#skipsProgress = true;
    for await (const items of pages) {
      if (this.isEnded) return;
      response.write(this.#framing.part(encodeKeys(items)));
      while (!this.isEnded && response.isFull) await response.drained();
      this.#scope.release();
    }
    if (this.isEnded) return;
    response.write(this.#framing.part(encodeBookmark("synced", revision)));
    this.#isListing = false;
    this.#pause();
  }

  /** Reports that no later revision was acknowledged within `confirmedMs` of the stream's start. */
  confirm(revision: number, confirmedMs: number): void {
    this.#confirmation = { revision, confirmedMs };
    this.#watch?.requestProgress();
  }

  get isEnded(): boolean {
    return this.#response.writableEnded || this.#scope.isClosed;
  }

  hasRoom(): boolean {
    if (this.#isListing) return false;
    return this.#scope.response.hasRoom() || this.#pause();
  }

  events(fragment: Fragment): boolean {
    return this.#writeFramed(fragment.encoded(this.#framing.events));
  }

  progress(revision: number): boolean {
    const isSkipped = this.#skipsProgress || this.#isListing;
    this.#skipsProgress = false;
    if (isSkipped) return true;
    const confirmation = this.#confirmation;
    if (confirmation === null || revision < confirmation.revision) {
      return this.#write(encodeBookmark("progress", revision));
    }
    this.#confirmation = null;
    return this.#write(encodeConfirmation(revision, confirmation.confirmedMs));
  }

  keepAlive(): boolean {
    return this.#write(KEEP_ALIVE_COMMENT);
  }

  fail(failure: WatchFailure): void {
    const response = this.#response;
    const timer = setTimeout(() => response.destroy(), LINGER_MS);
    response.once("close", () => clearTimeout(timer));
    response.end(this.#framing.lastPart(encodeFailure(failure)));
  }

  abort(): void {
    abortResponse(this.#response);
  }

  #write(bytes: Uint8Array): boolean {
    return this.#writeFramed(this.#framing.part(bytes));
  }

  #writeFramed(bytes: Uint8Array): boolean {
    return this.#scope.response.write(bytes) || this.#pause();
  }

  /** Applies back pressure: resumes the watch once the response has drained. */
  #pause(): false {
    if (this.#isPaused) return false;
    this.#isPaused = true;
    this.#scope.run(async () => {
      await this.#scope.response.drained();
      this.#isPaused = false;
      this.#watch?.drained();
    });
    return false;
  }
}
