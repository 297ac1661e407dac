/** Sends responses, with headers about the node and about the key. */
import type { ServerResponse } from "node:http";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { Done } from "../kv/commands/result.ts";
import type { Metadata } from "../kv/mvcc/version.ts";
import { NotLeaderError, ServiceError } from "../request/errors.ts";
import type { Gate } from "../service/gate.ts";
import type { Expiry, ReadResult, WithExpiry } from "../service/reads.ts";
import { type Failure, type Headers, HttpError, STATUS_CODES } from "./errors.ts";
import { LargeJson } from "./json-pieces.ts";
import { acceptsEvents, fromPathOf, pathOf, urlOf } from "./request.ts";
import { PIECE_BYTES, SMALL_BYTES, workBytes } from "../request/limits.ts";
import type { LargeBody } from "../request/response-stream.ts";
import type { RequestScope } from "../request/scope.ts";
import { noMemoryForResult } from "../service/refusals.ts";

/** A response. */
export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  /** Null: no body. Text and bytes are JSON, unless the headers have another type. */
  readonly body: string | Uint8Array | LargeJson | null;
}

/** The headers of a response in plain text. */
export const TEXT = { "content-type": "text/plain; charset=utf-8" };

/** A response of success whose body is JSON. */
export function jsonAnswer(body: unknown, headers: Headers = {}): Answer {
  return { status: 200, headers, body: JSON.stringify(body) };
}

/** As `jsonAnswer`, for a body with a LazyArray of any size. */
export function listAnswer(body: unknown): Answer {
  return { status: 200, headers: {}, body: new LargeJson(PIECE_BYTES, () => body) };
}

/** A request that a route has handled. */
export interface Handled {
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
  readonly scope: RequestScope;
}

/** A response whose body is complete. */
interface Made extends Answer {
  readonly body: string | Uint8Array | null;
}

/** How long to wait before the next attempt, in seconds: an election takes about one. */
const RETRY_AFTER = "1";
const JSON_TYPE = "application/json; charset=utf-8";
const NO_LEADERSHIP = { leader: null, term: 0 } as const;

/** Sends the responses of this node. */
export class Responder {
  readonly #name: string;
  readonly #gate: Gate;

  constructor(about: { readonly name: string; readonly gate: Gate }) {
    this.#name = about.name;
    this.#gate = about.gate;
  }

  /** Sends the response. Throws or rejects with a ServiceError if there is no memory for it. */
  send(handled: Handled, answer: Answer): Promise<void> | void {
    const { request, reply, scope } = handled;
    const { body } = answer;
    if (body instanceof LargeJson || (body instanceof Uint8Array && body.length > SMALL_BYTES)) {
      return this.#sendLarge(handled, answer, largeBodyOf(request, body));
    }
    if (!scope.buffer(body?.length ?? 0, "response")) throw noRoomFor(request);
    this.write(request, reply, answer as Made);
  }

  /** Sends a small response, which is not counted. */
  write(request: FastifyRequest, reply: FastifyReply, answer: Made): void {
    const { status, headers } = answer;
    const list = this.#listWith(headers, request.id);
    const body = withLineEnd(request, answer.body);
    const length = body === null ? 0 : Buffer.byteLength(body);
    if (body !== null) {
      if (headers["content-type"] === undefined) list.push("content-type", JSON_TYPE);
      list.push("content-length", String(length));
    }
    // `reply.send` would only check the body again.
    reply.hijack().raw.writeHead(status, list);
    reply.raw.end(body);
  }

  /** Sends the status and the headers. The caller writes the body, and ends it. */
  begin(
    request: FastifyRequest,
    reply: FastifyReply,
    { status, headers }: Omit<Answer, "body">,
  ): ServerResponse {
    return reply.hijack().raw.writeHead(status, this.#listWith(headers, request.id));
  }

  fail(request: FastifyRequest, reply: FastifyReply, error: Failure): void {
    const { leader, term } = this.#gate.service?.leadership ?? NO_LEADERSHIP;
    const body = errorBody(error, { leader, term, requestId: request.id });
    if (isPassing(error) && request.method === "GET" && acceptsEvents(request.headers)) {
      return this.write(request, reply, errorEvent(error, body));
    }
    const moved = error instanceof NotLeaderError ? locationOf(error, request) : null;
    this.write(request, reply, { ...(moved ?? statusOf(error)), body });
  }

  /**
   * Makes the headers and the body of an error outside the routes. They contain nothing about the
   * cluster, as the client may have no right to use it.
   */
  outsideRoutes(error: Failure, requestId: string): { headers: Headers; body: string } {
    const body = errorBody(error, { ...NO_LEADERSHIP, requestId });
    const headers = {
      ...this.#ownHeaders(requestId),
      ...statusOf(error).headers,
      "content-type": JSON_TYPE,
      "content-length": String(Buffer.byteLength(body)),
    };
    return { headers, body };
  }

  async #sendLarge(
    { request, reply, scope }: Handled,
    { status, headers }: Answer,
    body: LargeBody,
  ): Promise<void> {
    const begin = (length: number) => {
      const sized = { "content-type": JSON_TYPE, "content-length": String(length), ...headers };
      this.begin(request, reply, { status, headers: sized });
      return request.method !== "HEAD";
    };
    try {
      await scope.response.send(body, begin);
    } catch (error) {
      throw error instanceof ServiceError ? noRoomFor(request) : error;
    }
    reply.raw.end();
  }

  /** Adds those about the node. Node takes a list of names and values faster than an object. */
  #listWith(headers: Headers, requestId: string): string[] {
    const list: string[] = [];
    addTo(list, headers);
    addTo(list, this.#ownHeaders(requestId));
    const { service } = this.#gate;
    if (service === null) return list;
    const { leaderUrl } = service;
    if (leaderUrl !== null) list.push("quorate-leader", leaderUrl);
    list.push("quorate-term", String(service.leadership.term));
    return list;
  }

  #ownHeaders(requestId: string): Headers {
    return {
      "cache-control": "no-store",
      "request-id": requestId,
      "quorate-node": this.#name,
    };
  }
}

function largeBodyOf(request: FastifyRequest, body: LargeJson | Uint8Array): LargeBody {
  if (body instanceof Uint8Array)
    return { length: body.length, memoryBytes: body.length, pieces: () => [body] };
  return {
    length: null,
    memoryBytes: workBytes(body.bytes),
    pieces: () => body.pieces(withLineEnd(request, "") as string),
  };
}

function addTo(list: string[], headers: Headers): void {
  for (const name in headers) list.push(name, headers[name] as string);
}

/** The body of every error. */
function errorBody(
  error: Failure,
  about: { readonly leader: string | null; readonly term: number; readonly requestId: string },
): string {
  return JSON.stringify({
    code: error.code,
    error: error.message,
    retryable: error.retryable,
    outcome: error.outcome,
    leader: about.leader,
    term: about.term,
    request_id: about.requestId,
    details: error.details,
  });
}

/** Texts of `/v1` end with a line feed, for terminals; the bodies of `/keys` are exact. */
function withLineEnd(request: FastifyRequest, body: Made["body"]): Made["body"] {
  return typeof body === "string" && urlOf(request).startsWith("/v1/") ? `${body}\n` : body;
}

function isRead(request: FastifyRequest): boolean {
  const { method } = request;
  return method === "GET" || method === "HEAD" || pathOf(urlOf(request)) === "/v1/batch/get";
}

/** A write is applied already, so its error must not say that it was refused. */
function noRoomFor(request: FastifyRequest): ServiceError {
  if (!isRead(request)) return noMemoryForResult();
  return new ServiceError(
    "OVERLOADED",
    "this node has no memory for the response: use another node",
  );
}

/** In whole seconds. */
function retryAfter({ details }: Failure): string {
  const { retry_after_ms: ms } = details;
  return typeof ms === "number" ? String(Math.ceil(ms / 1_000)) : RETRY_AFTER;
}

/** Whether the client should send the same request again later. */
function isPassing({ code }: Failure): boolean {
  return STATUS_CODES[code] === 503 || STATUS_CODES[code] === 429;
}

/** A browser's EventSource reconnects when a stream ends, but only after status 200. */
function errorEvent(error: Failure, body: string): Made {
  const retryMs = 1_000 * Number(retryAfter(error));
  return {
    status: 200,
    headers: { "content-type": "text/event-stream; charset=utf-8" },
    body: `retry: ${retryMs}\nevent: error\ndata: ${body}\n\n`,
  };
}

function statusOf(error: Failure): Omit<Answer, "body"> {
  const status = STATUS_CODES[error.code];
  const later = isPassing(error);
  return {
    status,
    headers: {
      ...(later && { "retry-after": retryAfter(error) }),
      ...replayHeaders(error),
      ...(error instanceof HttpError && error.headers),
    },
  };
}

/** Redirects to the leader by 307, which keeps the body. Null: the leader's URL is unknown. */
function locationOf(
  { leaderUrl }: NotLeaderError,
  request: FastifyRequest,
): Omit<Answer, "body"> | null {
  if (leaderUrl === null) return null;
  return { status: 307, headers: { location: `${leaderUrl}${fromPathOf(urlOf(request))}` } };
}

/** The headers about a key; null: the key does not exist. */
export function keyHeaders(key: Metadata | null): Headers {
  if (key === null) return { "quorate-version": "0" };
  return {
    // Versions start again after a delete, so they cannot identify a value.
    etag: `"${key.modRevision}"`,
    "quorate-version": String(key.version),
    "quorate-revision": String(key.modRevision),
  };
}

/** The remaining time of a key that expires. */
export function expiryHeaders({ expiry }: { readonly expiry?: Expiry }): Headers {
  return expiry === undefined ? {} : { "quorate-ttl-ms": String(Math.ceil(expiry.ttlMs)) };
}

/** The headers about the state that a read was answered from. */
export function readHeaders(reading: Omit<ReadResult<null>, "found">): Headers {
  const headers: Record<string, string> = {
    "quorate-store-revision": String(reading.storeRevision),
    "quorate-consistency": reading.consistency,
  };
  if (reading.lastContactMs !== null) {
    headers["quorate-last-contact-ms"] = String(Math.ceil(reading.lastContactMs));
  }
  return headers;
}

/** Marks the result of an earlier request with the same idempotency key. */
export function replayHeaders({ isReplay }: { readonly isReplay?: boolean }): Headers {
  return isReplay ? { "idempotency-replayed": "true" } : {};
}

/** The headers about an applied write. */
export function writeHeaders(done: WithExpiry<Done>): Headers {
  const revision = String(done.revision);
  const headers: Record<string, string> = {
    "quorate-revision": revision,
    "quorate-store-revision": revision,
    "quorate-consistency": "linearizable",
  };
  // Every write calls this, and most have neither of the last two.
  Object.assign(headers, keyHeaders(done.current));
  if (done.isReplay === true) Object.assign(headers, replayHeaders(done));
  return done.expiry === undefined ? headers : Object.assign(headers, expiryHeaders(done));
}
