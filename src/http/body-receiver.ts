/** Receives request bodies completely or not at all, and within limits. */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { ServiceError } from "../net/request/errors.ts";
import {
  INLINE_WORK_BYTES,
  UNRESERVED_BYTES_MAX,
  workingMemoryBytes,
} from "../net/request/limits.ts";
import type { RequestScope } from "../net/request/scope.ts";
import { type Failure, HttpError, withHeaders } from "./errors.ts";

/** The limit on tiny chunks per body. Parsing one chunk costs as much as a thousand bytes. */
const TINY_CHUNKS_MAX = 10_000;
const TINY_BYTES = 16;
/** How much of a body Node.js reads before a pause takes effect. */
const PAUSED_BYTES = 64 * 1024;

const SETTLED = Promise.resolve();

/** A body, or the reason why it was not received. */
export type BodyResult = Buffer | Failure;

/** `limit` overrides the default size limit for this body. */
export type ReceiveBody = (
  request: IncomingMessage,
  scope: RequestScope,
  limit?: number,
) => Promise<BodyResult>;

/**
 * Receives bodies of at most `defaultLimit` bytes. A large body waits until memory is reserved,
 * and is delivered in its own slice, because parsing it is slow. `onRead` is called for each chunk.
 */
export function bodyReceiver(defaultLimit: number, onRead: (socket: Socket) => void): ReceiveBody {
  return async (request, scope, limit = defaultLimit) => {
    const declared = Number(request.headers["content-length"] ?? 0);
    if (declared > limit) return tooLarge(limit);
    if (declared > 0 && declared <= UNRESERVED_BYTES_MAX) {
      // A small body usually arrives with its headers. The parser has passed it on by then.
      await SETTLED;
      if (request.readableLength === declared) return takeBuffered(request);
    }
    return await receiveChunks(request, scope, { declared, limit, onRead });
  };
}

/** Needs none of the listeners of `receiveChunks`. The stream must still flow to its end. */
function takeBuffered(request: IncomingMessage): Buffer {
  const body = request.read() as Buffer;
  request.resume();
  return body;
}

interface ChunkOptions {
  /** The `Content-Length`, or 0. */
  readonly declared: number;
  readonly limit: number;
  readonly onRead: (socket: Socket) => void;
}

function receiveChunks(
  request: IncomingMessage,
  scope: RequestScope,
  { declared, limit, onRead }: ChunkOptions,
): Promise<BodyResult> {
  // A request without a body may have ended before it was handled, and emits no more events.
  if (request.readableEnded) return Promise.resolve(Buffer.alloc(0));
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let length = 0;
    let count = 0;
    let wanted = 0;
    // The listeners stay attached, because ignoring their events is cheaper than removing them.
    let isFinished = false;
    const finish = (error: Failure | null) => {
      if (isFinished) return;
      isFinished = true;
      scope.onInput(null);
      // After an error, the rest is dropped, so that the client can read the response.
      if (error !== null) request.resume();
      // The listeners would keep the chunks for as long as the request exists.
      const parts = chunks.splice(0);
      if (error !== null || length <= INLINE_WORK_BYTES) return resolve(error ?? joined(parts));
      resolve(prepareToParse(scope, wanted, length).then(() => joined(parts), overloadedError));
    };
    const reserve = () => {
      wanted = workingMemoryBytes(declared > 0 ? declared : Math.min(2 * length, limit));
      const reserved = scope.reserve(wanted);
      if (reserved === null) return;
      request.pause();
      const resume = () => scope.buffer(0) && request.resume();
      scope.run(() => reserved.then(resume, () => finish(overloadedError())));
      if (!scope.buffer(Math.min(declared || limit, PAUSED_BYTES))) finish(overloadedError());
    };
    const onData = (chunk: Buffer) => {
      onRead(request.socket);
      if (isFinished) return;
      append(chunks, chunk);
      length += chunk.length;
      count += 1;
      if (length > limit) finish(tooLarge(limit));
      else if (count > TINY_CHUNKS_MAX && length < count * TINY_BYTES) {
        finish(tinyChunksError());
        request.pause();
      } else if (workingMemoryBytes(length) > wanted) reserve();
      else if (wanted === 0 && !scope.buffer(length)) finish(overloadedError());
      if (!isFinished) scope.onInput(chunk.length);
    };
    const onAborted = () => isFinished || finish(incompleteBodyError());
    // An early response closes the scope while the request body is still arriving.
    scope.onClose(onAborted);
    request.on("timeout", () => finish(bodyTimeoutError()));
    request
      .on("data", (chunk: Buffer) => scope.run(() => onData(chunk)))
      .on("end", () => scope.run(() => finish(null)))
      .on("close", onAborted)
      .on("error", onAborted);
  });
}

async function prepareToParse(scope: RequestScope, wanted: number, length: number): Promise<void> {
  await scope.reserve(wanted);
  await scope.nextSlice("a large request");
  scope.requireMemoryToParse(length);
}

function joined(chunks: readonly Buffer[]): Buffer {
  return chunks.length === 1 && chunks[0] !== undefined ? chunks[0] : Buffer.concat(chunks);
}

/**
 * Appends a chunk, merging it with preceding small chunks of at most twice its length. This keeps
 * the list short even for one-byte chunks, each of which costs a few hundred bytes of memory.
 */
function append(chunks: Buffer[], chunk: Buffer): void {
  let joined = chunk;
  for (let last = chunks.at(-1); last !== undefined; last = chunks.at(-1)) {
    if (last.length > 2 * joined.length || last.length >= INLINE_WORK_BYTES) break;
    chunks.pop();
    joined = Buffer.concat([last, joined]);
  }
  // Copy the result of `concat`, which would retain a whole slab of the Buffer pool.
  chunks.push(joined === chunk ? chunk : Buffer.alloc(joined.length, joined));
}

function overloadedError(): ServiceError {
  return new ServiceError("OVERLOADED", "this node is receiving too much data at once");
}

function incompleteBodyError(): HttpError {
  return new HttpError("INCOMPLETE_BODY", "the request ended before its body was complete");
}

/** Closes the connection, as the rest of the body is not read. */
function tinyChunksError(): HttpError {
  const text = "the body arrives in thousands of tiny chunks: send larger ones";
  return withHeaders(new ServiceError("INVALID_REQUEST", text), { connection: "close" });
}

/** The rest of the body is missing, so the connection cannot take another request. */
function bodyTimeoutError(): HttpError {
  const headers = { connection: "close" };
  return new HttpError("REQUEST_TIMEOUT", "timed out waiting for the rest of the body", {
    headers,
  });
}

function tooLarge(limit: number): ServiceError {
  return new ServiceError("VALUE_TOO_LARGE", `the body is larger than ${limit} bytes`);
}
