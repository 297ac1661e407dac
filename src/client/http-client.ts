/**
 * HTTP requests to one node, with certainty about one thing: whether the node can have seen them.
 *
 * Uses undici directly: `fetch` hides that, and would turn the key `..` into another path.
 * Connections are kept, and do not keep a process alive.
 */
import { Agent, type Dispatcher } from "undici";
import type { Endpoint } from "./endpoint.ts";
import { badAnswer, errorIn, QuorateError } from "./error.ts";
import { secureContextOf, type TlsOptions } from "./tls-options.ts";
import { tlsProblem } from "./tls-problem.ts";

export interface HttpRequest {
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** Sent without any change. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A body in bytes, or … */
  readonly body?: Uint8Array;
  /** … one that is sent as JSON. */
  readonly json?: object;
}

/** A response of success. */
export interface HttpResponse {
  readonly status: number;
  readonly body: string;
}

/** A response of success whose body is still on its way. */
export interface HttpStream {
  /** By their names in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** Read from the connection only when asked for. Rejects with NO_ANSWER if that breaks. */
  readonly chunks: AsyncGenerator<Uint8Array, void, void>;
}

/** A connection may take this share of the timeout, so that there is time to ask other nodes. */
const CONNECT_SHARE = 0.18;
/** Less than the shortest attempt. */
const CONNECT_MIN_MS = 900;
/** No working link is slower, however long the timeout is. */
const CONNECT_MAX_MS = 5_000;
/** A watch sends something every 15 seconds at least, and a backup all the time. */
const SILENCE_MAX_MS = 45_000;
/** Every response of a node has this header. */
const NODE_HEADER = "quorate-node";

export class HttpClient {
  readonly #agent: Agent;

  /** Throws TypeError if the certificates are of no use. */
  constructor(tls: TlsOptions = {}, timeoutMs = 0) {
    const secureContext = secureContextOf(tls);
    const timeout = connectTimeoutMs(timeoutMs);
    const connect = { timeout, ...(secureContext !== null && { secureContext }) };
    // A node serves its HTTP API with less work by HTTP/1.1.
    this.#agent = new Agent({ connect, headersTimeout: 0, allowH2: false });
  }

  /**
   * Resolves with a response of success. Rejects with the signal's reason, or with a QuorateError:
   * the node's own, UNREACHABLE if there was no connection, or NO_ANSWER.
   */
  async request(
    endpoint: Endpoint,
    request: HttpRequest,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const options = { ...optionsFor(endpoint, request), signal, bodyTimeout: 0 };
    try {
      const response = await this.#agent.request(options);
      const body = await response.body.text();
      return { status: checkedStatus(response, body), body };
    } catch (error) {
      throw asQuorateError(endpoint, error, signal);
    }
  }

  /** Resolves when the headers are there. Otherwise as `request`; the signal ends the body, too. */
  async open(endpoint: Endpoint, request: HttpRequest, signal: AbortSignal): Promise<HttpStream> {
    const options = { ...optionsFor(endpoint, request), signal, bodyTimeout: SILENCE_MAX_MS };
    try {
      const response = await this.#agent.request(options);
      if (response.statusCode !== 200) checkedStatus(response, await response.body.text());
      checkedStatus(response, "");
      const { headers, body } = response;
      return { headers, chunks: chunksOf(endpoint, body, signal) };
    } catch (error) {
      throw asQuorateError(endpoint, error, signal);
    }
  }

  /** Ends all connections, and the requests on them. */
  async close(): Promise<void> {
    await this.#agent.destroy();
  }
}

function optionsFor(endpoint: Endpoint, { method, path, json, ...request }: HttpRequest) {
  const type = json !== undefined && { "content-type": "application/json" };
  const body = json === undefined ? request.body : JSON.stringify(json);
  return {
    method,
    origin: endpoint.origin,
    path: endpoint.path + path,
    headers: { ...endpoint.headers, ...type, ...request.headers },
    ...(body !== undefined && { body }),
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

/** The status, if it is one of success and from a node. Throws QuorateError. */
function checkedStatus({ statusCode, headers }: Dispatcher.ResponseData, body: string): number {
  if (statusCode >= 400) throw errorIn(statusCode, body);
  if (statusCode >= 300 || headers[NODE_HEADER] === undefined) throw badAnswer(statusCode);
  return statusCode;
}

/** The time for a TCP and TLS handshake, given the timeout of a whole request. */
export function connectTimeoutMs(timeoutMs: number): number {
  return Math.min(Math.max(Math.round(timeoutMs * CONNECT_SHARE), CONNECT_MIN_MS), CONNECT_MAX_MS);
}

function asQuorateError({ url }: Endpoint, error: unknown, signal: AbortSignal): unknown {
  if (error instanceof QuorateError) return error;
  if (signal.aborted) return signal.reason;
  if (!(error instanceof Error)) return error;
  const problem = tlsProblem(error);
  const isUnsent = problem !== null || isConnectError(error);
  return new QuorateError(`${url}: ${problem ?? messageOf(error)}`, {
    code: isUnsent ? "UNREACHABLE" : "NO_ANSWER",
    outcome: isUnsent ? "not_applied" : "unknown",
    retryable: problem === null,
    ...(problem !== null && { details: { tls: (error as NodeJS.ErrnoException).code } }),
    cause: error,
  });
}

/** Whether no connection was made. A name with several addresses fails with an error for each. */
function isConnectError(error: Error): boolean {
  if (error instanceof AggregateError) return error.errors.every(isConnectError);
  const { code, syscall } = error as NodeJS.ErrnoException;
  return syscall === "connect" || syscall === "getaddrinfo" || code === "UND_ERR_CONNECT_TIMEOUT";
}

function messageOf(error: Error): string {
  return error instanceof AggregateError ? error.errors.map(messageOf).join(", ") : error.message;
}
