/** An HTTP client for the workloads, which derives each request's outcome from its response. */
import { type Agent, request } from "undici";
import type { Prng } from "../../support/prng.ts";
import { UnexpectedResponse } from "./key-request.ts";

export interface ApiRequest {
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** May include a query string. */
  readonly path: string;
  /** Sent as JSON. */
  readonly body?: unknown;
  readonly idempotencyKey?: string;
  /** The client-side timeout, for requests that block on the server. */
  readonly clientTimeoutMs?: number;
}

export type JsonBody = Readonly<Record<string, unknown>>;

/**
 * The outcome of a request. `ok`: applied. `refused`: not applied, because of the store's state.
 * `failed`: never applied. `unknown`: possibly applied, now or later.
 */
export type Outcome =
  | { readonly outcome: "ok"; readonly body: JsonBody; readonly isReplayed: boolean }
  | { readonly outcome: "refused"; readonly code: string }
  | { readonly outcome: "failed" | "unknown"; readonly reason: string };

/** An outcome with the monotonic times just before the request and just after the response. */
export type ApiResponse = Outcome & { readonly call: number; readonly end: number };

/** What every client needs: the nodes' addresses, a connection pool and a random source. */
export interface ClientContext {
  /** The nodes' client URLs. */
  readonly urls: readonly string[];
  readonly agent: Agent;
  readonly random: Prng;
}

/** The server-side timeout. The client waits slightly longer. */
const TIMEOUT = "1000ms";
const CLIENT_TIMEOUT_MS = 1_300;
/** Temporary failures. The response's `outcome` says whether the request may have been applied. */
const UNAVAILABLE: ReadonlySet<number> = new Set([408, 429, 503, 504, 507]);
const REFUSED: ReadonlySet<number> = new Set([404, 409, 410, 412]);
/** The chance of switching nodes after a successful request. */
const SWITCH_NODE_PERCENT = 10;

/** A client that switches nodes after each failure, and occasionally at random. */
export class HttpClient {
  readonly #context: ClientContext;
  #url: string;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#url = context.random.pick(context.urls);
  }

  /** Sends the request once. Rejects with UnexpectedResponse if the response violates the API. */
  async send(apiRequest: ApiRequest): Promise<ApiResponse> {
    const call = performance.now();
    const outcome = await send(this.#context.agent, this.#url, apiRequest);
    const isServed = outcome.outcome === "ok" || outcome.outcome === "refused";
    if (!isServed || this.#context.random.chance(SWITCH_NODE_PERCENT)) this.switchNode();
    return { ...outcome, call, end: performance.now() };
  }

  /** Picks a random node for the next request. */
  switchNode(): void {
    this.#url = this.#context.random.pick(this.#context.urls);
  }
}

async function send(agent: Agent, url: string, apiRequest: ApiRequest): Promise<Outcome> {
  const { method, path, body, idempotencyKey, clientTimeoutMs = CLIENT_TIMEOUT_MS } = apiRequest;
  const query = `${path.includes("?") ? "&" : "?"}timeout=${TIMEOUT}`;
  try {
    const response = await request(`${url}${path}${query}`, {
      method,
      body: body === undefined ? null : JSON.stringify(body),
      headers: {
        ...(body !== undefined && { "content-type": "application/json" }),
        ...(idempotencyKey !== undefined && { "idempotency-key": idempotencyKey }),
      },
      dispatcher: agent,
      signal: AbortSignal.timeout(clientTimeoutMs),
    });
    const isReplayed = response.headers["idempotency-replayed"] === "true";
    return outcomeOf(response.statusCode, await response.body.text(), isReplayed);
  } catch (error) {
    if (error instanceof UnexpectedResponse) throw error;
    return outcomeOfError(error);
  }
}

/** Classifies a response. Throws UnexpectedResponse if it violates the API. */
export function outcomeOf(status: number, text: string, isReplayed: boolean): Outcome {
  const body = parse(text);
  if (status === 200 || status === 201) return { outcome: "ok", body, isReplayed };
  const { code, outcome } = body;
  const reason = `${status} ${String(code)}`;
  if (UNAVAILABLE.has(status) && outcome === "unknown") return { outcome, reason };
  if (outcome !== "not_applied") throw new UnexpectedResponse(`${status} with ${text}`);
  if (UNAVAILABLE.has(status)) return { outcome: "failed", reason };
  if (!REFUSED.has(status)) throw new UnexpectedResponse(`${status} with ${text}`);
  return { outcome: "refused", code: String(code) };
}

/** Without a response, only a refused connection proves that the request was not applied. */
export function outcomeOfError(error: unknown): Outcome {
  const { code, name } = error as { code?: string | number; name?: string };
  const reason = typeof code === "string" ? code : (name ?? String(error));
  return { outcome: code === "ECONNREFUSED" ? "failed" : "unknown", reason };
}

function parse(text: string): JsonBody {
  try {
    return JSON.parse(text) as JsonBody;
  } catch (cause) {
    throw new UnexpectedResponse(`not JSON: ${text}`, { cause });
  }
}
