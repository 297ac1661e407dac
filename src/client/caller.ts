/**
 * Sends requests to a cluster, with failover between endpoints and retries where they are safe.
 *
 * Reads are always retried. Writes are retried with the same idempotency key, so the cluster
 * applies them at most once. The client does not track the leader, as every node forwards writes.
 */
import { randomUUID } from "node:crypto";
import { now } from "./clock.ts";
import { type Endpoint, parseEndpoint, type Identity, withScheme } from "./endpoint.ts";
import { badResponseError, isTransient, type Outcome, QuorateError } from "./error.ts";
import { checkedHeaders } from "./headers.ts";
import { HttpClient, type HttpRequest, type HttpResponse, type HttpStream } from "./http-client.ts";
import { LinkedController } from "./linked-controller.ts";
import { backoffMs, pause, RetryBudget } from "./retries.ts";
import type { TlsOptions } from "./tls-options.ts";

export interface CallerOptions extends TlsOptions, Identity {
  /** The client URLs of nodes. */
  readonly endpoints: readonly string[];
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The timeout of a request, including all retries. */
  readonly timeoutMs: number;
}

/** Options of every call. */
export interface CallOptions {
  /** Overrides the client's timeout for this request, including retries. At most five minutes. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the request, which rejects with the signal's reason. A write may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of a renewal, which does no harm if it arrives twice or late. */
export interface RenewalCallOptions extends CallOptions {
  /** After this long without a response, another attempt starts beside the first. */
  readonly hedgeMs?: number;
}

/** A request with its retry policy. */
export interface Call extends HttpRequest {
  /**
   * `read`: changes nothing. `write`: gets an idempotency key. `idempotent`: has the same effect
   * when it is done twice, such as a renewal. `once`: must not reach a node twice.
   */
  readonly kind: "read" | "write" | "idempotent" | "once";
  /** How long the node may block before it responds, as for a lock. Extends the timeout. */
  readonly waitMs?: number;
}

/** The minimum wait for an attempt before the next. Normally that is half of the remaining time. */
const ATTEMPT_MIN_MS = 1_000;
/**
 * The minimum time left for a retry. A retry that times out would turn a definite rejection into an
 * unknown outcome.
 */
const RETRY_MIN_MS = 100;
/** The longest timeout that a node accepts. */
const SERVER_TIMEOUT_MAX_MS = 60_000;
const TIMEOUT_MAX_MS = 300_000;
/**
 * How long a write is retried after an attempt with an unknown outcome. This is half of the minimum
 * time for which the cluster retains idempotency keys.
 */
export const WRITE_RETRY_MAX_MS = 30_000;
/** The maximum wait for one write attempt, which leaves time for a retry. */
const WRITE_ATTEMPT_MAX_MS = WRITE_RETRY_MAX_MS / 2;

/** While a node has not responded to a request for this long, new requests go to the next one. */
const SILENCE_MS = 500;
/** Errors that hit all requests to a failed node at once. The first retry needs no budget. */
const NODE_FAILURES = new Set([
  "NO_ANSWER",
  "NO_LEADER",
  "FORWARD_FAILED",
  "SHUTTING_DOWN",
  "NOT_READY",
]);

/** A call that has no response yet. */
interface PendingCall<Body = unknown> {
  readonly call: Call;
  /** The deadline of the call, by `now()`. */
  endsAt: number;
  /** The minimum remaining time for starting a retry. */
  readonly retryMinMs: number;
  readonly hedgeMs: number | undefined;
  readonly signal: AbortSignal;
  readonly failures: QuorateError[];
  /** Attempts that continue beside later ones. On a slow cluster, the first one ends first. */
  readonly slow: Promise<unknown>[];
  /** Ends the call with the result of a slow attempt. */
  readonly late: { resolve(body: Body): void; reject(error: QuorateError): void };
}

type AttemptResult<Body> =
  | { readonly kind: "succeeded"; readonly body: Body }
  | { readonly kind: "slow" | "failed"; readonly error: QuorateError };

export class Caller {
  readonly #options: CallerOptions;
  readonly #endpoints: readonly Endpoint[];
  readonly #identity: Identity;
  readonly #timeoutMs: number;
  readonly #http: HttpClient;
  readonly #budget = new RetryBudget();
  readonly #closing = new AbortController();
  /** The index of the endpoint that gets the next request. */
  #turn = 0;
  #isProbing = false;

  /** Throws TypeError if an option is invalid. */
  constructor(options: CallerOptions) {
    const { endpoints, headers, timeoutMs, user, password, token, ...tls } = options;
    this.#options = options;
    this.#identity = { user, password, token };
    const extra = checkedHeaders(headers);
    const scheme = tls.ca === undefined && tls.cert === undefined ? "http" : "https";
    this.#endpoints = endpoints.map((url) => {
      const endpoint = parseEndpoint(withScheme(url, scheme), this.#identity);
      return { ...endpoint, headers: { ...extra, ...endpoint.headers } };
    });
    if (endpoints.length === 0) throw new TypeError("at least one endpoint is required");
    this.#timeoutMs = checkedTimeout(timeoutMs);
    this.#http = new HttpClient(tls, this.#timeoutMs);
  }

  /** The endpoint URLs, without credentials. */
  get endpoints(): readonly string[] {
    return this.#endpoints.map(({ url }) => url);
  }

  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** Aborted by `close`. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /**
   * Sends a request with retries, and returns the JSON response. Rejects with QuorateError, whose
   * outcome is `unknown` if an attempt may have been applied and no later attempt ruled that out.
   */
  async call<Body>(call: Call, options: RenewalCallOptions = {}): Promise<Body> {
    const { timeoutMs = this.#timeoutMs, signal, hedgeMs } = options;
    signal?.throwIfAborted();
    if (this.#closing.signal.aborted) throw closedError("not_applied");
    const key = call.kind === "write" ? { "idempotency-key": randomUUID() } : {};
    const endsAt = now() + checkedTimeout(timeoutMs) + (call.waitMs ?? 0);
    const attempts = new LinkedController(signal);
    const late = Promise.withResolvers<Body>();
    const pending: PendingCall<Body> = {
      call: { ...call, headers: { ...call.headers, ...key } },
      endsAt,
      retryMinMs: Math.min(RETRY_MIN_MS, timeoutMs / 10),
      hedgeMs,
      signal: attempts.signal,
      failures: [],
      slow: [],
      late,
    };
    this.#budget.earn();
    try {
      return await Promise.race([this.#sendWithRetries(pending), late.promise]);
    } finally {
      if (pending.slow.length > 0) attempts.abort();
      attempts.unlink();
    }
  }

  async #sendWithRetries<Body>(pending: PendingCall<Body>): Promise<Body> {
    const { call, signal, failures } = pending;
    for (;;) {
      const turn = this.#turn;
      const retriesEndAt = call.kind === "write" ? now() + WRITE_RETRY_MAX_MS : pending.endsAt;
      const result = await this.#attemptUntilSlow(pending);
      if (result.kind === "succeeded") return result.body;
      const { error } = result;
      if (error.outcome === "unknown") pending.endsAt = Math.min(pending.endsAt, retriesEndAt);
      if (isTransient(error)) this.#failOver(turn);
      if (result.kind === "slow") continue;
      const shouldRetry = await this.#backOff(pending, error);
      if (shouldRetry) continue;
      // A slow attempt may still succeed, and end the call first.
      if (isTransient(error)) await Promise.all(pending.slow);
      signal.throwIfAborted();
      throw combineFailures(failures, call);
    }
  }

  /** Waits until an attempt ends, or until it is slow and another may start beside it. */
  async #attemptUntilSlow<Body>(pending: PendingCall<Body>): Promise<AttemptResult<Body>> {
    const endpoint = this.#current;
    const { timeoutMs, hedgeMs } = attemptTimes(pending);
    const attempt = this.#attempt(pending, timeoutMs).then(parseJsonBody<Body>);
    try {
      const isSlow = hedgeMs < timeoutMs && (await isPendingAfter(attempt, hedgeMs));
      if (isSlow && this.#reserveRetry(pending, timeoutError(endpoint), 0)) {
        const error = timeoutError(endpoint);
        keepSlowAttempt(pending, attempt, error);
        return { kind: "slow", error };
      }
      return { kind: "succeeded", body: await attempt };
    } catch (error) {
      pending.signal.throwIfAborted();
      if (!(error instanceof QuorateError)) throw error;
      return { kind: "failed", error };
    }
  }

  /** Sends a request to one endpoint without retries, and returns the JSON response. */
  async callOne<Body>(url: string, request: HttpRequest, options: CallOptions): Promise<Body> {
    const endpoint = this.#endpointAt(url);
    const ms = checkedTimeout(options.timeoutMs ?? this.#timeoutMs);
    const send = (signal: AbortSignal) => this.#http.request(endpoint, request, signal);
    return parseJsonBody<Body>(
      await this.#withTimeout(ms, { endpoint, signal: options.signal }, send),
    );
  }

  /**
   * Opens a streaming response. Each endpoint is tried once, and has `timeoutMs` to send headers.
   * Rejects with QuorateError. Reading the chunks also rejects with it if the stream breaks.
   */
  async open(request: HttpRequest, { timeoutMs, signal }: CallOptions = {}): Promise<HttpStream> {
    signal?.throwIfAborted();
    if (this.#closing.signal.aborted) throw closedError("not_applied");
    const ms = checkedTimeout(timeoutMs ?? this.#timeoutMs);
    for (let left = this.#endpoints.length; ; left--) {
      const turn = this.#turn;
      const endpoint = this.#current;
      const stream = new LinkedController(this.#closing.signal, signal);
      const timer = setTimeout(() => stream.abort(timeoutError(endpoint)), ms);
      try {
        const opened = await this.#http.open(
          endpoint,
          withTimeoutHeader(request, ms),
          stream.signal,
        );
        const chunks = this.#failOverAfterStream(opened.chunks, { turn, stream });
        await chunks.next();
        return { headers: opened.headers, chunks };
      } catch (error) {
        stream.abort();
        if (!(error instanceof QuorateError) || !isTransient(error) || left === 1) throw error;
        this.#failOver(turn);
      } finally {
        clearTimeout(timer);
      }
    }
  }

  /** Aborts all requests, which reject with the code CLOSED. */
  async close(): Promise<void> {
    this.#closing.abort(closedError("unknown"));
    await this.#http.close();
  }

  /** Returns a new caller for the same endpoints, which starts at the current one. */
  reopen(): Caller {
    const caller = new Caller(this.#options);
    caller.#turn = this.#turn;
    return caller;
  }

  get #current(): Endpoint {
    const endpoint = this.#endpoints[this.#turn];
    if (endpoint === undefined) throw new TypeError("at least one endpoint is required");
    return endpoint;
  }

  /**
   * Resolves a URL that a node reported. A configured endpoint with the same origin supplies its
   * headers and credentials. Other servers get credentials only if they and all endpoints use TLS,
   * because then both the reporting node and the reported server are authenticated.
   */
  #endpointAt(text: string): Endpoint {
    const requested = parseEndpoint(text);
    const known =
      this.#endpoints.find(({ url }) => url === requested.url) ??
      this.#endpoints.find(({ origin }) => origin === requested.origin);
    if (known !== undefined) {
      return { ...requested, headers: { ...known.headers, ...requested.headers } };
    }
    const isAllTls = [requested, ...this.#endpoints].every(({ url }) => url.startsWith("https:"));
    return isAllTls ? parseEndpoint(text, this.#identity) : requested;
  }

  /** Switches to the next endpoint. Concurrent calls that saw the same failure switch only once. */
  #failOver(turn: number): void {
    if (this.#turn === turn) this.#turn = (turn + 1) % this.#endpoints.length;
  }

  /**
   * Switches endpoints when the stream ends, because its node may be partitioned from the cluster.
   */
  async *#failOverAfterStream(
    chunks: HttpStream["chunks"],
    { turn, stream }: { readonly turn: number; readonly stream: AbortController },
  ): AsyncGenerator<Uint8Array, void, void> {
    try {
      // `open` takes this chunk, because `return` skips `finally` in a generator that never ran.
      yield new Uint8Array();
      yield* chunks;
    } finally {
      if (!stream.signal.aborted) this.#failOver(turn);
      stream.abort();
    }
  }

  async #attempt({ call, signal }: PendingCall, ms: number): Promise<HttpResponse> {
    const endpoint = this.#current;
    const { kind: _kind, waitMs = 0, ...request } = call;
    const response = this.#withTimeout(ms, { endpoint, signal }, (combined) => {
      return this.#http.request(endpoint, withTimeoutHeader(request, ms), combined);
    });
    return waitMs > 0 ? response : this.#avoidWhileSilent(response);
  }

  /** Leaves the current endpoint if its response is late, and returns to it if it was only slow. */
  async #avoidWhileSilent(pending: Promise<HttpResponse>): Promise<HttpResponse> {
    const turn = this.#turn;
    let isSettled = false;
    let hasLeft = false;
    const leave = async (): Promise<void> => {
      if (this.#turn !== turn || !(await this.#isNextReady()) || isSettled) return;
      hasLeft = this.#turn === turn;
      this.#failOver(turn);
    };
    const timer = setTimeout(() => void leave(), SILENCE_MS);
    const response = await pending.finally(() => {
      isSettled = true;
      clearTimeout(timer);
    });
    if (hasLeft) this.#turn = turn;
    return response;
  }

  /** A healthy follower is also silent while its leader is frozen, which may be the next node. */
  async #isNextReady(): Promise<boolean> {
    const next = this.#endpoints[(this.#turn + 1) % this.#endpoints.length];
    if (this.#isProbing || next === undefined || next === this.#current) return false;
    this.#isProbing = true;
    const response = await this.#withTimeout(
      SILENCE_MS,
      { endpoint: next, signal: undefined },
      (signal) => this.#http.request(next, { method: "GET", path: "/readyz" }, signal),
    ).catch(() => null);
    this.#isProbing = false;
    return response !== null;
  }

  /** Runs `work` with a signal that aborts after `ms`, on the caller's signal, or on close. */
  async #withTimeout<T>(
    ms: number,
    { endpoint, signal }: { readonly endpoint: Endpoint; readonly signal: AbortSignal | undefined },
    work: (combined: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const attempt = new LinkedController(this.#closing.signal, signal);
    const timer = setTimeout(() => attempt.abort(timeoutError(endpoint)), ms);
    try {
      return await work(attempt.signal);
    } finally {
      attempt.unlink();
      clearTimeout(timer);
    }
  }

  /** Records a failure, and backs off. Resolves to false if the call must not be retried. */
  async #backOff(pending: PendingCall, error: QuorateError): Promise<boolean> {
    const { failures, call, endsAt, signal } = pending;
    failures.push(error);
    const isUnsent = error.code === "UNREACHABLE";
    const mayRepeat = call.kind === "once" ? isUnsent : isTransient(error);
    const lastRound = failures.slice(-this.#endpoints.length);
    const isAllUnreachable =
      lastRound.length === this.#endpoints.length &&
      lastRound.every(({ code }) => code === "UNREACHABLE");
    if (!mayRepeat || isAllUnreachable) return false;
    // An unsent request adds no load: it needs no backoff.
    if (isUnsent && now() < endsAt) return true;
    const ms = backoffMs(failures.length);
    if (!this.#reserveRetry(pending, error, ms)) return false;
    await pause(ms, signal);
    // After a suspend, the cluster may have forgotten the idempotency key.
    return now() < endsAt;
  }

  /** Charges a retry after `delayMs` to the budget. False if it or the deadline allows none. */
  #reserveRetry(pending: PendingCall, error: QuorateError, delayMs: number): boolean {
    const { failures, endsAt, retryMinMs } = pending;
    if (now() + delayMs + retryMinMs >= endsAt) return false;
    const isFirst = failures.every((each) => each === error || each.code === "UNREACHABLE");
    return (isFirst && NODE_FAILURES.has(error.code)) || this.#budget.spend();
  }
}

/** The timeout of the next attempt, and how long it runs alone. */
function attemptTimes(pending: PendingCall): { timeoutMs: number; hedgeMs: number } {
  const { kind, waitMs = 0 } = pending.call;
  const timeoutMs = Math.ceil(Math.max(1, pending.endsAt - now()));
  if (kind === "once") return { timeoutMs, hedgeMs: timeoutMs };
  const halfMs = Math.ceil(waitMs + Math.max((timeoutMs - waitMs) / 2, ATTEMPT_MIN_MS));
  const hedgeMs = Math.min(halfMs, pending.hedgeMs ?? halfMs);
  if (kind === "write") {
    return {
      timeoutMs: Math.min(timeoutMs, WRITE_RETRY_MAX_MS),
      hedgeMs: Math.min(hedgeMs, WRITE_ATTEMPT_MAX_MS),
    };
  }
  // Without an idempotency key, an attempt that outlives its call could undo a later change.
  const mayOverlap = kind === "read" || pending.hedgeMs !== undefined;
  return { timeoutMs: mayOverlap ? timeoutMs : Math.min(timeoutMs, halfMs), hedgeMs };
}

async function isPendingAfter(attempt: Promise<unknown>, ms: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = setTimeout(resolve, ms, true);
  return Promise.race([attempt.then(() => false), promise]).finally(() => clearTimeout(timer));
}

/** Lets an attempt continue. It counts as `timeout` until it ends, and may still end the call. */
function keepSlowAttempt<Body>(
  pending: PendingCall<Body>,
  attempt: Promise<Body>,
  timeout: QuorateError,
): void {
  const { failures, call, late, signal } = pending;
  failures.push(timeout);
  const onError = (error: unknown): void => {
    if (signal.aborted || !(error instanceof QuorateError)) return;
    failures[failures.indexOf(timeout)] = error;
    if (isTransient(error)) return;
    // The latest attempt may still be running.
    late.reject(combineFailures([...failures, timeout, error], call));
  };
  pending.slow.push(attempt.then((body) => late.resolve(body), onError));
}

/** The server's timeout is slightly shorter, so that its error arrives before the client's. */
function withTimeoutHeader(request: HttpRequest, ms: number): HttpRequest {
  const serverMs = Math.max(1, Math.min(Math.floor(ms * 0.9), SERVER_TIMEOUT_MAX_MS));
  return { ...request, headers: { ...request.headers, "quorate-timeout-ms": String(serverMs) } };
}

/**
 * Statuses that the cluster returns before it checks the idempotency key, so an earlier attempt may
 * have been applied: authentication, permission, host name and quota errors.
 */
const INCONCLUSIVE_STATUSES = new Set([401, 403, 421, 507]);

/**
 * Combines the failures of all attempts into one error. If the last failure is transient, an
 * earlier attempt with an unknown outcome may have been applied. Most other failures are
 * definitive, because the cluster returns the same result for the same idempotency key.
 */
function combineFailures(failures: readonly QuorateError[], { kind }: Call): QuorateError {
  const last = failures.at(-1);
  if (last === undefined) throw new TypeError("there was no failure");
  const isInconclusive =
    isTransient(last) || last.code === "CLOSED" || INCONCLUSIVE_STATUSES.has(last.status);
  const isSettled = kind === "write" && !isInconclusive;
  const decisive = isSettled ? [last] : failures;
  const isUnknown = kind !== "read" && decisive.some(({ outcome }) => outcome === "unknown");
  const { code, retryable, status, details } = last;
  const outcome = isUnknown ? "unknown" : "not_applied";
  if (failures.length === 1 && outcome === last.outcome) return last;
  const message = [...new Set(failures.map((failure) => failure.message))].join("; ");
  return new QuorateError(message, { code, outcome, retryable, status, details, cause: last });
}

function parseJsonBody<Body>({ status, body }: HttpResponse): Body {
  try {
    return JSON.parse(body) as Body;
  } catch (error) {
    throw badResponseError(status, error); // The body was probably altered in transit.
  }
}

function timeoutError({ url }: Endpoint): QuorateError {
  const facts = { code: "NO_ANSWER", outcome: "unknown", retryable: true } as const;
  return new QuorateError(`${url}: the request timed out`, facts);
}

function closedError(outcome: Outcome): QuorateError {
  return new QuorateError("the client is closed", { code: "CLOSED", outcome, retryable: false });
}

function checkedTimeout(ms: number): number {
  if (ms > 0 && ms <= TIMEOUT_MAX_MS) return ms;
  throw new TypeError(`timeoutMs must be more than 0 and at most ${TIMEOUT_MAX_MS}, not ${ms}`);
}
