/**
 * Sends HTTP requests to one node, and reports whether a failed request may have reached it.
 *
 * Uses undici directly, because `fetch` hides that distinction and would normalize the key `..` out
 * of the path. Connections are pooled, and idle ones do not keep the process alive.
 */
import { scheduler } from "node:timers/promises";
import type { Dispatcher } from "undici";
import {
  type Connector,
  connectorWithTimeout,
  isConnectError,
  withMarkedErrors,
} from "./connector.ts";
import type { Endpoint } from "./endpoint.ts";
import { badResponseError, parseError, QuorateError } from "../error.ts";
import { secureContextOf, type TlsOptions } from "./tls-options.ts";
import { tlsProblem } from "./tls-problem.ts";
import { type Agent, createAgent } from "./undici.ts";
import type { Upload } from "./upload.ts";

export interface HttpRequest {
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** The path and query. Sent as given, without normalization. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A binary body. Ignored if `json` is set. */
  readonly body?: Uint8Array;
  /** A body to send as JSON. */
  readonly json?: object;
  /** Sends `body` in chunks. */
  readonly upload?: Upload | null;
  /** Whether the connection is closed after the response, instead of being pooled. */
  readonly closesConnection?: boolean;
  /** Names the pool of connections, which other requests can neither occupy nor close. */
  readonly pool?: string | undefined;
}

/** As the `pool` of `request`: opens a connection for that request alone. */
export const NEW_CONNECTION = "new connection";

/** A successful response. */
export interface HttpResponse {
  readonly status: number;
  readonly body: string;
}

/** A successful response with a streaming body. */
export interface HttpStream {
  /** The response headers, with lowercase names. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** The body, read on demand. Rejects with NO_ANSWER if the connection breaks. */
  readonly chunks: AsyncGenerator<Uint8Array, void, void>;
}

/** A response with any status, from any server. */
export interface UncheckedResponse extends Pick<HttpStream, "chunks"> {
  readonly status: number;
}

/** The connect timeout as a fraction of the request timeout. It leaves time to try other nodes. */
const CONNECT_SHARE = 0.18;
/** The minimum connect timeout, just below the minimum timeout of an attempt. */
const CONNECT_MIN_MS = 900;
/** The maximum connect timeout. A working network connects faster than this. */
const CONNECT_MAX_MS = 5_000;
/** The idle timeout of streams. A watch sends data at least every 15 seconds. */
const STREAM_IDLE_TIMEOUT_MS = 45_000;
/** The idle timeout for other servers. An idle watch of etcd sends nothing. */
const SILENCE_MAX_MS = 300_000;
/** Every response of a node's HTTP API has this header. */
const NODE_HEADER = "quorate-node";

/** Options of undici. With their real types, the published declarations would need undici. */
interface AgentOptions {
  /** Opens the connections. It replaces the client's TLS options and connect timeout. */
  readonly connector?: (options: never, done: never) => void;
}

/** Undefined is the default pool, and a symbol that of a single request. */
type Pool = string | symbol | undefined;

export class HttpClient {
  readonly #connect: Connector;
  /** By the name of their pool. */
  readonly #agents = new Map<Pool, Agent>();
  #isClosed = false;
  #hasConnected = false;

  /** Throws TypeError if the TLS options are invalid. */
  constructor(tls: TlsOptions = {}, timeoutMs = 0, { connector }: AgentOptions = {}) {
    const secureContext = secureContextOf(tls);
    this.#connect = withMarkedErrors(
      (connector as Connector | undefined) ??
        connectorWithTimeout(connectTimeoutMs(timeoutMs), secureContext),
    );
  }

  /** Whether any server has ever accepted a connection. */
  get hasConnected(): boolean {
    return this.#hasConnected;
  }

  /**
   * Returns a successful response. Rejects with the signal's reason or with a QuorateError: the
   * node's own error, UNREACHABLE if no connection was made, or NO_ANSWER.
   */
  async request(
    endpoint: Endpoint,
    request: HttpRequest,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const options = { ...optionsFor(endpoint, request), signal, bodyTimeout: 0 };
    const pool = request.pool === NEW_CONNECTION ? Symbol(NEW_CONNECTION) : request.pool;
    try {
      const response = await this.#agentOf(pool).request(options);
      const body = await response.body.text();
      // undici frees the connection in the next turn. An earlier request would open a second one.
      // Unlike `setImmediate`, this is not replaced by a test's fake timers.
      await scheduler.yield();
      return { status: checkedStatus(response, body), body };
    } catch (error) {
      throw asQuorateError(endpoint, error, signal);
    } finally {
      if (typeof pool === "symbol") {
        void this.#agents.get(pool)?.destroy();
        this.#agents.delete(pool);
      }
    }
  }

  /** Like `request`, but resolves when the headers arrive. The signal also aborts the body. */
  async open(endpoint: Endpoint, request: HttpRequest, signal: AbortSignal): Promise<HttpStream> {
    const options = {
      ...optionsFor(endpoint, request),
      signal,
      bodyTimeout: STREAM_IDLE_TIMEOUT_MS,
    };
    try {
      const response = await this.#agentOf(request.pool).request(options);
      if (response.statusCode !== 200) checkedStatus(response, await response.body.text());
      checkedStatus(response, "");
      const { headers, body } = response;
      return { headers, chunks: chunksOf(endpoint, body, signal) };
    } catch (error) {
      throw asQuorateError(endpoint, error, signal);
    }
  }

  /**
   * Like `open`, but for servers that need not be nodes. It fails only if the connection does, or
   * if the server is silent for five minutes.
   */
  async openUnchecked(
    endpoint: Endpoint,
    request: HttpRequest,
    signal: AbortSignal,
  ): Promise<UncheckedResponse> {
    const timeouts = { headersTimeout: SILENCE_MAX_MS, bodyTimeout: SILENCE_MAX_MS };
    const options = { ...optionsFor(endpoint, request), signal, ...timeouts };
    try {
      const { statusCode: status, body } = await this.#agentOf(request.pool).request(options);
      return { status, chunks: chunksOf(endpoint, body, signal) };
    } catch (error) {
      throw asQuorateError(endpoint, error, signal);
    }
  }

  /** Closes all connections, and aborts their requests. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#agents.values()].map((agent) => agent.destroy()));
  }

  #agentOf(pool: Pool): Agent {
    if (this.#isClosed) throw new Error("the client is closed");
    const known = this.#agents.get(pool);
    if (known !== undefined) return known;
    // HTTP/1.1 costs a node less CPU than HTTP/2 for its HTTP API.
    const agent = createAgent({ connect: this.#connect, headersTimeout: 0, allowH2: false });
    agent.once("connect", () => {
      this.#hasConnected = true;
    });
    this.#agents.set(pool, agent);
    return agent;
  }
}

/** Replaces `json` by the equivalent `body`. */
export function withEncodedBody({ json, ...request }: HttpRequest): HttpRequest {
  if (json === undefined) return request;
  const headers = { "content-type": "application/json", ...request.headers };
  return { ...request, headers, body: Buffer.from(JSON.stringify(json)) };
}

function optionsFor(endpoint: Endpoint, given: HttpRequest) {
  const request = given.json === undefined ? given : withEncodedBody(given);
  const { method, path, upload = null } = request;
  const length = upload !== null && { "content-length": String(upload.length) };
  // undici accepts any iterable as a body, although its types do not say so.
  const body = (upload as Uint8Array | null) ?? request.body;
  return {
    method,
    origin: endpoint.origin,
    path: endpoint.path + path,
    headers: { ...endpoint.headers, ...request.headers, ...length },
    ...(body !== undefined && { body }),
    ...(request.closesConnection === true && { reset: true }),
  };
}

async function* chunksOf(
  endpoint: Endpoint,
  body: AsyncIterable<unknown>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    for await (const chunk of body) yield chunk as Uint8Array;
  } catch (error) {
    throw asQuorateError(endpoint, error, signal);
  }
}

/** Returns the status of a successful response from a node. Otherwise throws QuorateError. */
function checkedStatus({ statusCode, headers }: Dispatcher.ResponseData, body: string): number {
  if (statusCode >= 400) throw parseError(statusCode, body);
  if (statusCode >= 300 || headers[NODE_HEADER] === undefined) throw badResponseError(statusCode);
  return statusCode;
}

/** The time for a TCP and TLS handshake, given the timeout of a whole request. */
export function connectTimeoutMs(timeoutMs: number): number {
  return Math.min(Math.max(Math.round(timeoutMs * CONNECT_SHARE), CONNECT_MIN_MS), CONNECT_MAX_MS);
}

function asQuorateError({ url }: Endpoint, thrown: unknown, signal: AbortSignal): unknown {
  if (thrown instanceof QuorateError) return thrown;
  if (signal.aborted) return signal.reason;
  // In Jest, the errors of Node.js come from another realm, so `instanceof Error` is false.
  const error = thrown as Error;
  if (!isConnectError(error)) {
    const facts = { code: "NO_ANSWER", outcome: "unknown", retryable: true, cause: error } as const;
    // The message of an OpenSSL error has several lines, but its reason has one.
    const { reason = error.message } = error as { readonly reason?: string };
    return new QuorateError(`${url}: ${reason}`, facts);
  }
  const problem = tlsProblem(error);
  return new QuorateError(`${url}: ${connectionProblem(error)}`, {
    code: "UNREACHABLE",
    outcome: "not_applied",
    retryable: problem === null,
    ...(problem !== null && { details: { tls: (error as NodeJS.ErrnoException).code } }),
    cause: error,
  });
}

/** A name with several addresses fails with an error for each. */
function isAggregate(error: Error): error is Error & { readonly errors: readonly Error[] } {
  return error.name === "AggregateError";
}

/** Describes why a connection has failed. */
export function connectionProblem(error: Error): string {
  if (isAggregate(error)) return error.errors.map(connectionProblem).join(", ");
  return tlsProblem(error) ?? error.message;
}
