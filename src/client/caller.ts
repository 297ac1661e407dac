/**
 * Requests to a cluster: any node can answer, and a failed request is repeated where that is safe.
 *
 * A read can always be repeated. A write is repeated with its idempotency key, so that the cluster
 * applies it once. The client does not look for the leader: every node forwards writes, in one hop.
 */
import { randomUUID } from "node:crypto";
// The global one would load a second copy of undici, at each start of a command.
import { Headers } from "undici";
import { type Endpoint, endpointOf, type Identity } from "./endpoint.ts";
import { badAnswer, isTransient, type Outcome, QuorateError } from "./error.ts";
import { HttpClient, type HttpRequest, type HttpResponse, type HttpStream } from "./http-client.ts";
import { backoffMs, pause, RetryBudget } from "./retries.ts";
import type { TlsOptions } from "./tls-options.ts";

export interface CallerOptions extends TlsOptions, Identity {
  /** The client URLs of nodes. */
  readonly endpoints: readonly string[];
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** For a request with all its retries. */
  readonly timeoutMs: number;
}

/** Options of every call. */
export interface CallOptions {
  /** For this request with all its retries, instead of the client's own. At most five minutes. */
  readonly timeoutMs?: number | undefined;
  /** Ends it early; it rejects with the signal's reason. A write may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

/** A request, and whether it may be repeated. */
export interface Call extends HttpRequest {
  /**
   * `read`: changes nothing. `write`: gets an idempotency key. `idempotent`: has the same effect
   * when it is done twice, such as a renewal. `once`: must not reach a node twice.
   */
  readonly kind: "read" | "write" | "idempotent" | "once";
  /** How long the node may wait before it works on the request, such as for a lock. */
  readonly waitMs?: number;
}

/** An attempt gets half of the time that is left, but not less than this. */
const ATTEMPT_MIN_MS = 1_000;
/** A retry with less time would time out, and turn a clear refusal into an unknown outcome. */
const RETRY_MIN_MS = 100;
/** The longest timeout that a node accepts. */
const SERVER_TIMEOUT_MAX_MS = 60_000;
const TIMEOUT_MAX_MS = 300_000;
/**
 * A write is not repeated later than this after an attempt with an unknown outcome. It is half of
 * the time for which a cluster certainly remembers idempotency keys.
 */
export const REPEAT_MAX_MS = 30_000;
/** Of a write, so that there is time for another attempt. */
const WRITE_ATTEMPT_MAX_MS = REPEAT_MAX_MS / 2;

/** A call that has no response yet. */
interface PendingCall {
  readonly call: Call;
  /** No attempt takes longer. */
  endsAt: number;
  /** No retry starts with less time left. */
  readonly retryMinMs: number;
  readonly signal: AbortSignal | undefined;
  readonly failures: QuorateError[];
}

export class Caller {
  readonly #endpoints: readonly Endpoint[];
  readonly #identity: Identity;
  readonly #timeoutMs: number;
  readonly #http: HttpClient;
  readonly #budget = new RetryBudget();
  readonly #closing = new AbortController();
  /** Counts up. Its remainder is the index of the endpoint that is asked first. */
  #turn = 0;

  /** Throws TypeError. */
  constructor({ endpoints, headers, timeoutMs, ...options }: CallerOptions) {
    const { user, password, token, ...tls } = options;
    this.#identity = { user, password, token };
    const extra = checkedHeaders(headers);
    this.#endpoints = endpoints.map((url) => {
      const endpoint = endpointOf(url, this.#identity);
      return { ...endpoint, headers: { ...extra, ...endpoint.headers } };
    });
    if (endpoints.length === 0) throw new TypeError("at least one endpoint is required");
    this.#timeoutMs = checkedTimeout(timeoutMs);
    this.#http = new HttpClient(tls, this.#timeoutMs);
  }

  /** Their URLs, without passwords. */
  get endpoints(): readonly string[] {
    return this.#endpoints.map(({ url }) => url);
  }

  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /**
   * Resolves with the JSON in the response. Rejects with QuorateError; its outcome is `unknown` if
   * that of an attempt was, and no later attempt settled it.
   */
  async call<Body>(call: Call, options: CallOptions = {}): Promise<Body> {
    const { timeoutMs = this.#timeoutMs, signal } = options;
    signal?.throwIfAborted();
    if (this.#closing.signal.aborted) throw closed("not_applied");
    const key = call.kind === "write" ? { "idempotency-key": randomUUID() } : {};
    const pending: PendingCall = {
      call: { ...call, headers: { ...call.headers, ...key } },
      endsAt: performance.now() + checkedTimeout(timeoutMs) + (call.waitMs ?? 0),
      retryMinMs: Math.min(RETRY_MIN_MS, timeoutMs / 10),
      signal,
      failures: [],
    };
    this.#budget.earn();
    for (;;) {
      const turn = this.#turn;
      const startedAt = performance.now();
      try {
        return jsonIn<Body>(await this.#attempt(pending));
      } catch (error) {
        signal?.throwIfAborted();
        if (!(error instanceof QuorateError)) throw error;
        pending.failures.push(error);
        if (call.kind === "write" && error.outcome === "unknown") {
          pending.endsAt = Math.min(pending.endsAt, startedAt + REPEAT_MAX_MS);
        }
        if (isTransient(error)) this.#turnFrom(turn);
        await this.#beforeNext(pending, error);
      }
    }
  }

  /** Resolves with the JSON in the response of one endpoint, after one attempt. */
  async callOne<Body>(url: string, request: HttpRequest, options: CallOptions): Promise<Body> {
    const endpoint = this.#endpointAt(url);
    const ms = checkedTimeout(options.timeoutMs ?? this.#timeoutMs);
    const send = (signal: AbortSignal) => this.#http.request(endpoint, request, signal);
    return jsonIn<Body>(await this.#within(ms, { endpoint, signal: options.signal }, send));
  }

  /**
   * A long response of the first endpoint that gives one. Each is asked once, and has `timeoutMs`
   * to begin. Rejects with QuorateError, and so do the chunks if they break off.
   */
  async open(request: HttpRequest, { timeoutMs, signal }: CallOptions = {}): Promise<HttpStream> {
    signal?.throwIfAborted();
    if (this.#closing.signal.aborted) throw closed("not_applied");
    const ms = checkedTimeout(timeoutMs ?? this.#timeoutMs);
    for (let left = this.#endpoints.length; ; left--) {
      const turn = this.#turn;
      const endpoint = this.#current;
      const open = (whole: AbortSignal) => this.#http.open(endpoint, request, whole);
      try {
        const { headers, chunks } = await this.#within(ms, { endpoint, signal }, open);
        return { headers, chunks: this.#turningAfter(chunks, { turn, signal }) };
      } catch (error) {
        if (!(error instanceof QuorateError) || !isTransient(error) || left === 1) throw error;
        this.#turnFrom(turn);
      }
    }
  }

  /** Ends all requests: they reject with the code CLOSED. */
  async close(): Promise<void> {
    this.#closing.abort(closed("unknown"));
    await this.#http.close();
  }

  get #current(): Endpoint {
    const endpoint = this.#endpoints[this.#turn % this.#endpoints.length];
    if (endpoint === undefined) throw new TypeError("at least one endpoint is required");
    return endpoint;
  }

  /**
   * URLs from nodes have no password: this adds the headers of the same server's endpoint. Other
   * servers are told who the client is only if every endpoint has TLS, and they have it, too: then
   * nodes have named them, and certificates prove that they are those.
   */
  #endpointAt(text: string): Endpoint {
    const asked = endpointOf(text);
    const known =
      this.#endpoints.find(({ url }) => url === asked.url) ??
      this.#endpoints.find(({ origin }) => origin === asked.origin);
    if (known !== undefined) {
      return { ...asked, headers: { ...known.headers, ...asked.headers } };
    }
    const isProven = [asked, ...this.#endpoints].every(({ url }) => url.startsWith("https:"));
    return isProven ? endpointOf(text, this.#identity) : asked;
  }

  /** Goes on to the next endpoint, once for all calls that find that this one fails. */
  #turnFrom(turn: number): void {
    if (this.#turn === turn) this.#turn += 1;
  }

  /** The node may have ended the stream because it is cut off, so the next call asks another. */
  async *#turningAfter(
    chunks: HttpStream["chunks"],
    { turn, signal }: { readonly turn: number; readonly signal: AbortSignal | undefined },
  ): AsyncGenerator<Uint8Array, void, void> {
    try {
      yield* chunks;
    } finally {
      if (signal?.aborted !== true) this.#turnFrom(turn);
    }
  }

  async #attempt({ call, endsAt, signal }: PendingCall): Promise<HttpResponse> {
    const endpoint = this.#current;
    const { kind, waitMs = 0, ...request } = call;
    const left = Math.max(1, endsAt - performance.now());
    const limit = waitMs + Math.max((left - waitMs) / 2, ATTEMPT_MIN_MS);
    const most = kind === "write" ? WRITE_ATTEMPT_MAX_MS : Number.POSITIVE_INFINITY;
    const ms = Math.ceil(Math.min(left, limit, most));
    // A little less, so that the node's own error arrives in time.
    const serverMs = Math.max(1, Math.min(Math.floor(ms * 0.9), SERVER_TIMEOUT_MAX_MS));
    const headers = { ...call.headers, "quorate-timeout-ms": String(serverMs) };
    return this.#within(ms, { endpoint, signal }, (whole) => {
      return this.#http.request(endpoint, { ...request, headers }, whole);
    });
  }

  /** Does `work`, which is aborted after `ms`, by the caller's signal, or with this client. */
  async #within<T>(
    ms: number,
    { endpoint, signal }: { readonly endpoint: Endpoint; readonly signal: AbortSignal | undefined },
    work: (whole: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(noAnswer(endpoint)), ms);
    const signals = [timeout.signal, this.#closing.signal];
    if (signal !== undefined) signals.push(signal);
    try {
      return await work(AbortSignal.any(signals));
    } finally {
      clearTimeout(timer);
    }
  }

  /** Waits until it is time for the next attempt. Throws if there should be none. */
  async #beforeNext(pending: PendingCall, error: QuorateError) {
    const { failures, call, endsAt, retryMinMs, signal } = pending;
    const isUnsent = error.code === "UNREACHABLE";
    const mayRepeat = call.kind === "once" ? isUnsent : isTransient(error);
    const lastRound = failures.slice(-this.#endpoints.length);
    const isNobodyThere =
      lastRound.length === this.#endpoints.length &&
      lastRound.every(({ code }) => code === "UNREACHABLE");
    if (!mayRepeat || isNobodyThere) throw summary(failures, call);
    if (isUnsent) return; // That cost the cluster nothing.
    const ms = backoffMs(failures.length);
    const isLate = performance.now() + ms + retryMinMs >= endsAt;
    if (isLate || !this.#budget.spend()) throw summary(failures, call);
    await pause(ms, signal);
  }
}

/**
 * The cluster refuses requests with these before it looks for the idempotency key, so an earlier
 * attempt may have been applied. They are about the user, its rights, the host name, and space.
 */
const UNSETTLING_STATUSES = new Set([401, 403, 421, 507]);

/**
 * The error for all attempts together. If the last failure is transient, an earlier attempt with an
 * unknown outcome may have been applied. Most others settle the outcome: the cluster refuses the
 * same idempotency key permanently.
 */
function summary(failures: readonly QuorateError[], { kind }: Call): QuorateError {
  const last = failures.at(-1);
  if (last === undefined) throw new TypeError("there was no failure");
  const isOpen =
    isTransient(last) || last.code === "CLOSED" || UNSETTLING_STATUSES.has(last.status);
  const isSettled = kind === "write" && !isOpen;
  const decisive = isSettled ? [last] : failures;
  const isUnknown = kind !== "read" && decisive.some(({ outcome }) => outcome === "unknown");
  const { code, retryable, status, details } = last;
  const outcome = isUnknown ? "unknown" : "not_applied";
  if (failures.length === 1 && outcome === last.outcome) return last;
  const message = [...new Set(failures.map((failure) => failure.message))].join("; ");
  return new QuorateError(message, { code, outcome, retryable, status, details, cause: last });
}

function jsonIn<Body>({ status, body }: HttpResponse): Body {
  try {
    return JSON.parse(body) as Body;
  } catch (error) {
    throw badAnswer(status, error); // Something between the node and the client has changed it.
  }
}

function noAnswer({ url }: Endpoint): QuorateError {
  const facts = { code: "NO_ANSWER", outcome: "unknown", retryable: true } as const;
  return new QuorateError(`${url}: the request timed out`, facts);
}

function closed(outcome: Outcome): QuorateError {
  return new QuorateError("the client is closed", { code: "CLOSED", outcome, retryable: false });
}

/** With names in lower case, as those of the client. Throws TypeError. */
function checkedHeaders(headers: CallerOptions["headers"] = {}): Record<string, string> {
  return Object.fromEntries(new Headers(headers));
}

function checkedTimeout(ms: number): number {
  if (ms > 0 && ms <= TIMEOUT_MAX_MS) return ms;
  throw new TypeError(`timeoutMs must be more than 0 and at most ${TIMEOUT_MAX_MS}, not ${ms}`);
}
