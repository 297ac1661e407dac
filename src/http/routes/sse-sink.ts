/** Sends the events of a watch as Server-Sent Events. */
import type { ServerResponse } from "node:http";
import type { Item } from "../../kv/range.ts";
import type { Fragment } from "../../watch/batch.ts";
import type { Watch } from "../../watch/hub.ts";
import type { Sink, WatchFailure } from "../../watch/watcher.ts";
import type { ClientMemory } from "../../request/memory.ts";
import { CountedWrites } from "../counted-writes.ts";
import { Client } from "../../net/client.ts";
import {
  COMMENT,
  encodeBookmark,
  encodeEvents,
  encodeFailure,
  encodeKeys,
  STREAM_START,
} from "./sse.ts";

/** How long a client may take to read the last event. */
const LINGER_MS = 5_000;

/** The head of the response must be sent before `begin`, and nothing else may write to it. */
export class SseSink implements Sink {
  readonly #response: ServerResponse;
  readonly #memory: ClientMemory;
  readonly #writes: CountedWrites;
  #onRoom = (): void => {};
  /** While the existing keys are sent, this wakes their sender, and changes are held back. */
  #wakeListing: (() => void) | null = null;
  /** The `synced` event takes the place of the first progress event. */
  #skipsProgress = false;

  constructor(response: ServerResponse, memory: ClientMemory) {
    this.#response = response;
    this.#memory = memory;
    this.#writes = new CountedWrites(memory, response);
  }

  /** Begins the stream. Tells the watch when the client can take more, and when it is gone. */
  begin(watch: Watch): void {
    const response = this.#response;
    response.write(STREAM_START);
    this.#onRoom = () => {
      this.#wakeListing?.();
      if (!response.writableNeedDrain) watch.drained();
    };
    response.on("drain", this.#onRoom);
    // In Node.js 22, a response gets no `close` while an earlier one of its connection is open.
    Client.of(response.req.socket).whenGone(() => {
      watch.close();
      this.#wakeListing?.();
      this.#memory.forget(this.#onRoom);
    });
  }

  /** Sends the keys that exist at `revision`, then `synced`. Call it right after `begin`. */
  async list(pages: AsyncIterable<readonly Item[]>, revision: number): Promise<void> {
    this.#wakeListing = () => {};
    this.#skipsProgress = true;
    for await (const items of pages) {
      if (this.isEnded) return;
      this.#writes.write(encodeKeys(items));
      while (!this.isEnded && (this.#response.writableNeedDrain || !this.#hasMemory())) {
        await new Promise<void>((resolve) => (this.#wakeListing = resolve));
      }
    }
    if (this.isEnded) return;
    this.#writes.write(encodeBookmark("synced", revision));
    this.#wakeListing = null;
    this.#onRoom();
  }

  get isEnded(): boolean {
    return this.#response.writableEnded || this.#response.req.socket.destroyed;
  }

  hasRoom(): boolean {
    return this.#wakeListing === null && this.#hasMemory();
  }

  #hasMemory(): boolean {
    if (this.#memory.hasRoomFor(Client.of(this.#response.req.socket))) return true;
    this.#memory.whenRoom(this.#onRoom);
    return false;
  }

  events(fragment: Fragment): boolean {
    return this.#writes.write(fragment.encoded(encodeEvents));
  }

  progress(revision: number): boolean {
    const isSkipped = this.#skipsProgress || this.#wakeListing !== null;
    this.#skipsProgress = false;
    return isSkipped || this.#writes.write(encodeBookmark("progress", revision));
  }

  keepAlive(): boolean {
    return this.#writes.write(COMMENT);
  }

  fail(failure: WatchFailure): void {
    const response = this.#response;
    const timer = setTimeout(() => response.destroy(), LINGER_MS);
    response.once("close", () => clearTimeout(timer));
    response.end(encodeFailure(failure));
  }

  abort(): void {
    this.#response.destroy();
  }
}
