/** An HTTP client for the workloads, which derives each request's outcome from its response. */
import { type Agent, request } from "undici";
import type { Prng } from "../support/prng.ts";
import { UnexpectedAnswer } from "./exchange.ts";

export interface Question {
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** May include a query string. */
  readonly path: string;
  /** Sent as JSON. */
  readonly body?: unknown;
  readonly idempotencyKey?: string;
  /** The client-side timeout, for requests that block on the server. */
  readonly patienceMs?: number;
}

export type Fields = Readonly<Record<string, unknown>>;

/**
 * The outcome of a request. `ok`: applied. `refused`: not applied, because of the store's state.
 * `failed`: never applied. `unknown`: possibly applied, now or later.
 */
export type Outcome =
  | { readonly outcome: "ok"; readonly body: Fields; readonly isReplayed: boolean }
  | { readonly outcome: "refused"; readonly code: string }
  | { readonly outcome: "failed" | "unknown"; readonly why: string };

/** An outcome with the monotonic times just before the request and just after the response. */
export type Answer = Outcome & { readonly call: number; readonly end: number };

/** What every client needs: the nodes' addresses, a connection pool and a random source. */
export interface Ground {
  /** The nodes' client URLs. */
  readonly urls: readonly string[];
  readonly agent: Agent;
  readonly random: Prng;
}

/** The server-side timeout. The client waits slightly longer. */
const TIMEOUT = "1000ms";
const PATIENCE_MS = 1_300;
/** Temporary failures. The response's `outcome` says whether the request may have been applied. */
const CANNOT_NOW: ReadonlySet<number> = new Set([408, 429, 503, 504, 507]);
const REFUSED: ReadonlySet<number> = new Set([404, 409, 410, 412]);
/** The chance of switching nodes after a successful request. */
const WANDER = 10;

/** A client that switches nodes after each failure, and occasionally at random. */
export class Caller {
  readonly #ground: Ground;
  #url: string;

  constructor(ground: Ground) {
    this.#ground = ground;
    this.#url = ground.random.pick(ground.urls);
  }

  /** Sends the request once. Rejects with UnexpectedResponse if the response violates the API. */
  async ask(question: Question): Promise<Answer> {
    const call = performance.now();
    const outcome = await ask(this.#ground.agent, this.#url, question);
    const isServed = outcome.outcome === "ok" || outcome.outcome === "refused";
    if (!isServed || this.#ground.random.chance(WANDER)) this.move();
    return { ...outcome, call, end: performance.now() };
  }

  /** Picks a random node for the next request. */
  move(): void {
    this.#url = this.#ground.random.pick(this.#ground.urls);
  }
}

async function ask(agent: Agent, url: string, question: Question): Promise<Outcome> {
  const { method, path, body, idempotencyKey, patienceMs = PATIENCE_MS } = question;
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
      signal: AbortSignal.timeout(patienceMs),
    });
    const isReplayed = response.headers["idempotency-replayed"] === "true";
    return outcomeOf(response.statusCode, await response.body.text(), isReplayed);
  } catch (error) {
    if (error instanceof UnexpectedAnswer) throw error;
    return withoutAnswer(error);
  }
}

/** Classifies a response. Throws UnexpectedResponse if it violates the API. */
export function outcomeOf(status: number, text: string, isReplayed: boolean): Outcome {
  const body = parse(text);
  if (status === 200 || status === 201) return { outcome: "ok", body, isReplayed };
  const { code, outcome } = body;
  const why = `${status} ${String(code)}`;
  if (CANNOT_NOW.has(status) && outcome === "unknown") return { outcome, why };
  if (outcome !== "not_applied") throw new UnexpectedAnswer(`${status} with ${text}`);
  if (CANNOT_NOW.has(status)) return { outcome: "failed", why };
  if (!REFUSED.has(status)) throw new UnexpectedAnswer(`${status} with ${text}`);
  return { outcome: "refused", code: String(code) };
}

/** Without a response, only a refused connection proves that the request was not applied. */
export function withoutAnswer(error: unknown): Outcome {
  const { code, name } = error as { code?: string | number; name?: string };
  const why = typeof code === "string" ? code : (name ?? String(error));
  return { outcome: code === "ECONNREFUSED" ? "failed" : "unknown", why };
}

function parse(text: string): Fields {
  try {
    return JSON.parse(text) as Fields;
  } catch (cause) {
    throw new UnexpectedAnswer(`not JSON: ${text}`, { cause });
  }
}
