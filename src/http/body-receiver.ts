/** Receives request bodies completely or not at all, and within limits. */
import type { IncomingMessage } from "node:http";
import { ServiceError } from "../request/errors.ts";
import { SMALL_BYTES, workBytes } from "../request/limits.ts";
import type { RequestScope } from "../request/scope.ts";
import { type Failure, HttpError, withHeaders } from "./errors.ts";

/** The tiny chunks that a body may have. To parse one costs as much as a thousand bytes. */
const TINY_CHUNKS_MAX = 10_000;
const TINY_BYTES = 16;
/** What Node.js reads of a body before a pause takes effect. */
const PAUSED_BYTES = 64 * 1024;

/** A body, or the reason why it was not received. */
export type Received = Buffer | Failure;

/** `limit`: of this body, in place of the usual one. */
export type ReceiveBody = (
  request: IncomingMessage,
  scope: RequestScope,
  limit?: number,
) => Promise<Received>;

/**
 * Receives bodies of at most `usualLimit` bytes. A large body is read on when there is memory for
 * it, and handed over in a slice, as parsing it takes long. `onRead` is called for each chunk.
 */
export function bodyReceiver(usualLimit: number, onRead: () => void): ReceiveBody {
  return (request, scope, limit = usualLimit) => {
    const declared = Number(request.headers["content-length"] ?? 0);
    if (declared > limit) return Promise.resolve(tooLarge(limit));
    return new Promise((resolve) => {
      const chunks: Buffer[] = [];
      let length = 0;
      let count = 0;
      let wanted = 0;
      // The listeners stay, as to remove them takes longer than to ignore what they hear.
      let isFinished = false;
      const finish = (error: Failure | null) => {
        if (isFinished) return;
        isFinished = true;
        scope.onInput(null);
        // After an error, the rest is dropped, so that the client can read the response.
        if (error !== null) request.resume();
        if (error !== null || length <= SMALL_BYTES) return resolve(error ?? joined(chunks));
        resolve(inTurn(scope, wanted).then(() => joined(chunks), tooMuch));
      };
      const reserve = () => {
        wanted = workBytes(declared > 0 ? declared : Math.min(2 * length, limit));
        const reserved = scope.reserve(wanted);
        if (reserved === null) return;
        request.pause();
        const resume = () => scope.buffer(0) && request.resume();
        scope.run(() => reserved.then(resume, () => finish(tooMuch())));
        if (!scope.buffer(Math.min(declared || limit, PAUSED_BYTES))) finish(tooMuch());
      };
      const onData = (chunk: Buffer) => {
        if (isFinished) return;
        onRead();
        append(chunks, chunk);
        length += chunk.length;
        count += 1;
        if (length > limit) finish(tooLarge(limit));
        else if (count > TINY_CHUNKS_MAX && length < count * TINY_BYTES) {
          finish(inPieces());
          request.pause();
        } else if (workBytes(length) > wanted) reserve();
        else if (wanted === 0 && !scope.buffer(length)) finish(tooMuch());
        if (!isFinished) scope.onInput(chunk.length);
      };
      const onCut = () => isFinished || finish(cutOff());
      // A response before the end of the body closes the scope, but not the request.
      scope.onClose(onCut);
      request.on("timeout", () => finish(silent()));
      request
        .on("data", (chunk: Buffer) => scope.run(() => onData(chunk)))
        .on("end", () => scope.run(() => finish(null)))
        .on("close", onCut)
        .on("error", onCut);
    });
  };
}

async function inTurn(scope: RequestScope, bytes: number): Promise<void> {
  await scope.reserve(bytes);
  await scope.nextSlice("a large request");
}

function joined(chunks: readonly Buffer[]): Buffer {
  return chunks.length === 1 && chunks[0] !== undefined ? chunks[0] : Buffer.concat(chunks);
}

/**
 * Adds a chunk, and joins it with the small ones before it that are at most twice as long. So there
 * are few chunks even if a client sends single bytes: each takes some hundred bytes of memory.
 */
function append(chunks: Buffer[], chunk: Buffer): void {
  let joined = chunk;
  for (let last = chunks.at(-1); last !== undefined; last = chunks.at(-1)) {
    if (last.length > 2 * joined.length || last.length >= SMALL_BYTES) break;
    chunks.pop();
    joined = Buffer.concat([last, joined]);
  }
  // A result of `concat` would keep the whole pool of Node.js in memory that it is a part of.
  chunks.push(joined === chunk ? chunk : Buffer.alloc(joined.length, joined));
}

function tooMuch(): ServiceError {
  return new ServiceError("OVERLOADED", "this node is receiving too much data at once");
}

function cutOff(): HttpError {
  return new HttpError("INCOMPLETE_BODY", "the request ended before its body was complete");
}

/** Closes the connection, as the rest of the body is not read. */
function inPieces(): HttpError {
  const text = "the body arrives in thousands of tiny chunks: send larger ones";
  return withHeaders(new ServiceError("INVALID_REQUEST", text), { connection: "close" });
}

/** The rest of the body is missing, so the connection cannot take another request. */
function silent(): HttpError {
  const headers = { connection: "close" };
  return new HttpError("REQUEST_TIMEOUT", "timed out waiting for the rest of the body", {
    headers,
  });
}

function tooLarge(limit: number): ServiceError {
  return new ServiceError("VALUE_TOO_LARGE", `the body is larger than ${limit} bytes`);
}
