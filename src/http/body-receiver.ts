/** Receives request bodies completely or not at all, and within limits. */
import type { IncomingMessage } from "node:http";
import { type ClientMemory, Holding, UNCOUNTED_BYTES } from "../request/memory.ts";
import { ServiceError } from "../request/errors.ts";
import { Client } from "../net/client.ts";
import { type Failure, HttpError, withHeaders } from "./errors.ts";
import { type LargeWork, SMALL_BYTES } from "./large-work.ts";

/** The tiny chunks that a body may have. To parse one costs as much as a thousand bytes. */
const TINY_CHUNKS_MAX = 10_000;
const TINY_BYTES = 16;

/** A body, or the reason why it was not received. */
export type Received = Buffer | Failure;

/**
 * Receives bodies while there is memory for them. Reading a large body takes long, so large ones
 * wait for their turn, and count as used memory until then.
 */
export class BodyReceiver {
  readonly #memory: ClientMemory;
  readonly #largeWork: LargeWork;
  readonly #onRead: () => void;

  /** `onRead` is called for each part of a body. */
  constructor(memory: ClientMemory, largeWork: LargeWork, onRead: () => void) {
    this.#memory = memory;
    this.#largeWork = largeWork;
    this.#onRead = onRead;
  }

  /** Calls `done` once, with a body of at most `limit` bytes or with what is wrong with it. */
  receive(request: IncomingMessage, limit: number, done: (body: Received) => void): void {
    if (Number(request.headers["content-length"] ?? 0) > limit) return done(tooLarge(limit));
    let holding: Holding | null = null;
    const chunks: Buffer[] = [];
    let length = 0;
    let count = 0;
    // The listeners stay, as to remove them takes longer than to ignore what they hear.
    let isFinished = false;
    let isOver = false;
    const finish = (error: Failure | null) => {
      isFinished = true;
      const end = (body: Received) => {
        // The request may have failed while the body waited for its turn.
        if (isOver) return;
        isOver = true;
        holding?.end();
        done(body);
      };
      if (error === null) return this.#inTurn(length, () => end(joined(chunks)));
      // The rest of the body is read and dropped, so that the client can read the response.
      request.resume();
      end(error);
    };
    const onData = (chunk: Buffer) => {
      if (isFinished) return;
      this.#onRead();
      append(chunks, chunk);
      length += chunk.length;
      count += 1;
      if (length > limit) finish(tooLarge(limit));
      else if (count > TINY_CHUNKS_MAX && length < count * TINY_BYTES) {
        finish(inPieces());
        request.pause();
      } else if (length > UNCOUNTED_BYTES) {
        holding ??= new Holding(this.#memory, Client.of(request.socket), () => finish(tooMuch()));
        holding.growTo(length);
      }
    };
    const onEnd = () => isFinished || finish(null);
    const onCut = () => isFinished || finish(cutOff());
    const onSilence = () => isFinished || finish(silent());
    request.on("timeout", onSilence);
    request.on("data", onData).on("end", onEnd).on("close", onCut).on("error", onCut);
  }

  #inTurn(bytes: number, run: () => void): void {
    if (bytes <= SMALL_BYTES) return run();
    const work = function* () {
      run();
      yield bytes;
    };
    this.#largeWork.run("a large body", work());
  }
}

function joined(chunks: readonly Buffer[]): Buffer {
  return chunks.length === 1 && chunks[0] !== undefined ? chunks[0] : Buffer.concat(chunks);
}

/**
 * Adds a chunk, and joins it with the small ones before it that are not longer. So there are few
 * chunks even if a client sends single bytes: each chunk takes some hundred bytes of memory.
 */
function append(chunks: Buffer[], chunk: Buffer): void {
  let joined = chunk;
  for (let last = chunks.at(-1); last !== undefined; last = chunks.at(-1)) {
    if (last.length > joined.length || last.length >= SMALL_BYTES) break;
    chunks.pop();
    joined = Buffer.concat([last, joined]);
  }
  chunks.push(joined);
}

function tooMuch(): ServiceError {
  return new ServiceError("OVERLOADED", "this node is receiving too much at once");
}

function cutOff(): HttpError {
  return new HttpError("INCOMPLETE_BODY", "the request ended before its body was complete");
}

/** Closes the connection, as the rest of the body is not read. */
function inPieces(): HttpError {
  const text = "the body comes in thousands of tiny chunks: send larger ones";
  return withHeaders(new ServiceError("INVALID_REQUEST", text), { connection: "close" });
}

/** The rest of the body is missing, so the connection cannot take another request. */
function silent(): HttpError {
  const headers = { connection: "close" };
  return new HttpError("REQUEST_TIMEOUT", "the body has stopped coming", { headers });
}

function tooLarge(limit: number): ServiceError {
  return new ServiceError("VALUE_TOO_LARGE", `the body is larger than ${limit} bytes`);
}
