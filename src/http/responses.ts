/** Sends responses, with headers about the node and about the key. */
import type { ServerResponse } from "node:http";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { Done } from "../kv/result.ts";
import type { Metadata } from "../kv/version.ts";
import { type ClientMemory, UNCOUNTED_BYTES } from "../request/memory.ts";
import { NotLeaderError, ServiceError } from "../request/errors.ts";
import type { Gate } from "../service/gate.ts";
import type { Expiry, Reading, WithExpiry } from "../service/reads.ts";
import { Client } from "../net/client.ts";
import { CountedWrites } from "./counted-writes.ts";
import { type Failure, type Headers, HttpError, STATUS_CODES } from "./errors.ts";
import { LargeJson, PIECE_CHARS } from "./json-pieces.ts";
import type { LargeWork } from "./large-work.ts";
import { fromPathOf, pathOf, urlOf } from "./request.ts";

/** A response. */
export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  /** Null: no body. Text and bytes are JSON, unless the headers have another type. */
  readonly body: string | Uint8Array | LargeJson | null;
}

/** A response of success whose body is JSON. */
export function jsonAnswer(body: unknown): Answer {
  return { status: 200, headers: {}, body: JSON.stringify(body) };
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
  /** Counts the data that clients have not read yet. */
  readonly memory: ClientMemory;
  readonly #name: string;
  readonly #gate: Gate;
  readonly #largeWork: LargeWork;

  constructor(
    about: { readonly name: string; readonly gate: Gate },
    memory: ClientMemory,
    largeWork: LargeWork,
  ) {
    this.#name = about.name;
    this.#gate = about.gate;
    this.memory = memory;
    this.#largeWork = largeWork;
  }

  /** Sends the response, or an error if clients leave too much unread. */
  send(request: FastifyRequest, reply: FastifyReply, answer: Answer): void {
    const { body } = answer;
    if (body instanceof LargeJson) {
      const what = `an answer to ${request.method} ${request.routeOptions.url ?? ""}`;
      const pieces = this.#writePieces(request, reply.hijack(), { ...answer, body });
      return this.#largeWork.run(what, pieces);
    }
    const client = Client.of(request.raw.socket);
    if (body !== null && !this.memory.hasRoomFor(client, Buffer.byteLength(body))) {
      return this.fail(request, reply, noRoomFor(request));
    }
    this.#write(request, reply, { ...answer, body });
  }

  /** Throws ServiceError if there is no memory for a large response. Call it before the work. */
  checkRoom(request: FastifyRequest): void {
    if (!this.memory.hasRoomFor(Client.of(request.raw.socket))) throw noRoom();
  }

  #write(request: FastifyRequest, reply: FastifyReply, answer: Made): void {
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
    if (body === null || length <= UNCOUNTED_BYTES) reply.raw.end(body);
    else this.#writeLarge(reply, body);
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
    const moved = error instanceof NotLeaderError ? locationOf(error, request) : null;
    this.#write(request, reply, { ...(moved ?? statusOf(error)), body });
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

  #writeLarge(reply: FastifyReply, body: string | Uint8Array): void {
    new CountedWrites(this.memory, reply.raw).write(body);
    reply.raw.end();
  }

  /** Makes a large response piece by piece, as fast as the client reads it. */
  *#writePieces(
    request: FastifyRequest,
    reply: FastifyReply,
    { status, headers, body }: Answer & { readonly body: LargeJson },
  ): Generator<number | ((goOn: () => void) => void), void, undefined> {
    const { socket } = request.raw;
    const { raw: response } = reply;
    const hasRoom = this.memory.hasRoomFor(Client.of(socket));
    if (!hasRoom) return this.fail(request, reply, noRoomFor(request));
    // The first pass measures the body. It keeps no piece, so memory stays bounded.
    let writes: CountedWrites | null = null;
    let length = withLineEnd(request, "")?.length ?? 0;
    for (const text of body.pieces()) {
      if (writes === null) {
        const isAll = text.length < PIECE_CHARS;
        if (isAll) {
          this.#write(request, reply, { status, headers, body: text });
          yield text.length;
          return;
        }
        writes = new CountedWrites(this.memory, response);
        writes.keep(body.bytes);
      }
      length += Buffer.byteLength(text);
      yield text.length;
      if (socket.destroyed) return;
    }
    const sized = { "content-type": JSON_TYPE, "content-length": String(length), ...headers };
    this.begin(request, reply, { status, headers: sized });
    if (request.method === "HEAD" || writes === null) return void response.end();
    for (const text of body.pieces()) {
      const isTaken = writes.write(text);
      yield text.length;
      // `drain` never comes if the connection closes: then this work is dropped.
      if (!isTaken && response.writableNeedDrain) yield (goOn) => response.once("drain", goOn);
      if (socket.destroyed) return;
    }
    response.end(withLineEnd(request, ""));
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

function noRoom(): ServiceError {
  return new ServiceError("OVERLOADED", "clients leave too much unread on this node: ask another");
}

/** A write is applied already, so its error must not say that it was refused. */
function noRoomFor(request: FastifyRequest): ServiceError {
  if (isRead(request)) return noRoom();
  const text = "there is no room for the answer, as clients leave too much unread on this node";
  return new ServiceError("COMMIT_TIMEOUT", `${text}: read what became of the write`);
}

/** In whole seconds. */
function retryAfter({ details }: Failure): string {
  const { retry_after_ms: ms } = details;
  return typeof ms === "number" ? String(Math.ceil(ms / 1_000)) : RETRY_AFTER;
}

function statusOf(error: Failure): Omit<Answer, "body"> {
  const status = STATUS_CODES[error.code];
  const later = status === 503 || status === 429;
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
export function readHeaders(reading: Omit<Reading<null>, "found">): Headers {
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
export function replayHeaders({ isReplay }: { readonly isReplay: boolean }): Headers {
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
  if (done.isReplay === true) Object.assign(headers, replayHeaders({ isReplay: true }));
  return done.expiry === undefined ? headers : Object.assign(headers, expiryHeaders(done));
}
