/** Counts what a call has sent, until its client has read it. */
import type { Writable } from "node:stream";
import { type ClientMemory, Holding } from "../request/memory.ts";
import { failure } from "./status.ts";

/** What a piece of data takes in the queue of a stream, beside its bytes. */
export const PIECE_BYTES = 300;
/** Small responses are counted in batches of this size, as counting each one is slow. */
const BATCH_BYTES = 8 * 1024;

export interface UnreadOptions {
  readonly memory: ClientMemory;
  /** The address of the client. */
  readonly client: string;
  /** Must end the call at once, as there is no room any more for what its client leaves unread. */
  readonly giveUp: () => void;
}

/** Throws RpcError if the client may not leave so much more unread. */
export function checkRoom(memory: ClientMemory, client: string, bytes: number): void {
  if (!memory.hasRoomFor({ address: client }, bytes)) throw failure("tooManyRequests");
}

export class Unread {
  readonly #stream: Writable;
  readonly #memory: ClientMemory;
  readonly #holding: Holding;
  #waiting: (() => void)[] = [];
  /** Of small responses that wait, and are not counted yet. */
  #batchBytes = 0;

  constructor(stream: Writable, { memory, client, giveUp }: UnreadOptions) {
    this.#stream = stream;
    this.#memory = memory;
    this.#holding = new Holding(memory, { address: client }, giveUp);
    stream.on("drain", this.#wake);
    stream.once("close", () => {
      memory.forget(this.#wake);
      this.#holding.end();
      this.#wake();
    });
  }

  /** Returns whether the client takes more now. */
  write(bytes: Uint8Array): boolean {
    return this.#stream.write(bytes, this.#holding.add(bytes));
  }

  /** As `write`, for small responses. Aborts the call if its client has no room for a batch. */
  writeSmall(bytes: Uint8Array): boolean {
    if (this.#stream.writableLength === 0) this.#batchBytes = 0;
    this.#batchBytes += bytes.length + PIECE_BYTES;
    if (this.#batchBytes < BATCH_BYTES) return this.#stream.write(bytes);
    const batch = { length: this.#batchBytes };
    this.#batchBytes = 0;
    const hasRoom = this.#memory.hasRoomFor(this.#holding.client);
    if (hasRoom) return this.#stream.write(bytes, this.#holding.add(batch));
    this.#holding.giveUp();
    return true;
  }

  /** Whether there is memory for a large response. If not, wait for `drained`. */
  hasRoom(): boolean {
    if (this.#stream.destroyed || this.#memory.hasRoomFor(this.#holding.client)) return true;
    this.#memory.whenRoom(this.#wake);
    return false;
  }

  /** Counts one thing that the call keeps, and that grows. */
  keep(bytes: number): void {
    this.#holding.growTo(bytes);
  }

  /** Resolves when the client takes more, when there is memory again, or when the call is over. */
  drained(): Promise<void> {
    if (this.#stream.destroyed) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  readonly #wake = (): void => {
    if (this.#stream.writableNeedDrain && !this.#stream.destroyed) return;
    for (const run of this.#waiting.splice(0)) run();
  };
}
