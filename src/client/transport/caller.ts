/**
 * Sends requests to a cluster, with failover between endpoints and retries where they are safe.
 *
 * Reads are always retried. Writes are retried with the same idempotency key, so the cluster
 * applies them at most once. The client does not track the leader, as every node forwards writes.
 */
import { optional, validateInteger, validateOptions, validateTimeout } from "../arguments.ts";
import {
  attemptTimes,
  hasTriedAll,
  isPendingAfter,
  isPersistent,
  keepSlowAttempt,
  latestRetryOf,
  latestStartOf,
  mayConnectAgain,
  mayExceedLimit,
  mayReplaceAttempt,
  type PendingCall,
  retriesEndOf,
  retryDelayMs,
  waitOf,
  withTimeoutHeader,
  WRITE_HOLD_MAX_MS,
} from "./attempts.ts";
import type { Call, CallOptions, InternalCallOptions, OwnConnection } from "./call.ts";
import {
  closedError,
  combineFailures,
  incompleteUploadError,
  queueTimeoutError,
  timeoutError,
} from "./call-failures.ts";
import { recentNow } from "../clock.ts";
import { ConnectionQueue } from "./connection-queue.ts";
import { type Endpoint, type Identity, parseEndpoints, reportedEndpoint } from "./endpoint.ts";
import { badResponseError, isTransient, QuorateError } from "../error.ts";
import {
  HttpClient,
  type HttpRequest,
  type HttpResponse,
  type HttpStream,
  withEncodedBody,
} from "./http-client.ts";
import { mayOmitKey, withIdempotencyKey, withoutIdempotencyKey } from "./idempotency-key.ts";
import { Lanes, type Route } from "./lanes.ts";
import { LinkedController } from "../linked-controller.ts";
import { throwIfValuesOmitted } from "../omitted-values.ts";
import { stalls } from "./progress.ts";
import { ReadinessProbes } from "./readiness.ts";
import { pauseWhileOpen, RetryBudget } from "./retries.ts";
import type { TlsOptions } from "./tls-options.ts";
import { Upload } from "./upload.ts";

export type { Call, CallOptions } from "./call.ts";

export interface CallerOptions extends TlsOptions, Identity {
  /** The client URLs of nodes. */
  readonly endpoints: readonly string[];
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The timeout of a request, including all retries. */
  readonly timeoutMs: number;
  /** The limit on the connections of the ordinary lane to each node. */
  readonly maxConnections?: number | undefined;
}

/** With fewer, a burst of writes is slower than without a limit. */
const MAX_CONNECTIONS_DEFAULT = 100;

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

type AttemptResult<Body> =
  | { readonly kind: "succeeded"; readonly body: Body }
  /** `slow` continues beside the next attempt. `final` must not be repeated. */
  | { readonly kind: "slow" | "failed" | "final"; readonly error: QuorateError };

interface AttemptWatch {
  readonly endpoint: Endpoint;
  readonly upload: Upload | null;
  readonly timeoutMs: number;
  readonly hedgeMs: number;
}

export class Caller {
  readonly #options: CallerOptions;
  readonly #endpoints: readonly Endpoint[];
  readonly #identity: Identity;
  readonly #timeoutMs: number;
  readonly #http: HttpClient;
  readonly #probes: ReadinessProbes;
  readonly #quorumProbes: ReadinessProbes;
  readonly #budget = new RetryBudget();
  readonly #closing = new AbortController();
  readonly #maxConnections: number;
  readonly #lanes: Lanes;
  /** The queues of `callOne`, by origin. */
  readonly #nodeQueues = new Map<string, ConnectionQueue>();
  /** The index of the endpoint that gets the next request. */
  #turn = 0;

  /** Throws TypeError if an option is invalid. */
  constructor(options: CallerOptions) {
    const { user, password, token, maxConnections = MAX_CONNECTIONS_DEFAULT } = options;
    this.#options = options;
    this.#identity = { user, password, token };
    const scheme = options.ca === undefined && options.cert === undefined ? "http" : "https";
    this.#endpoints = parseEndpoints(options, { scheme, identity: this.#identity });
    this.#timeoutMs = validateTimeout("timeoutMs", options.timeoutMs);
    this.#maxConnections = validateInteger("maxConnections", maxConnections, 1);
    const nodeCount = this.#endpoints.length;
    this.#lanes = new Lanes({ maxConnections, nodeCount, currentNode: () => this.#turn });
    this.#http = new HttpClient(options, this.#timeoutMs);
    this.#probes = new ReadinessProbes(this.#http, "/readyz");
    this.#quorumProbes = new ReadinessProbes(this.#http, "/readyz/linearizable_read");
  }

  /** The endpoint URLs, without credentials. */
  get endpoints(): readonly string[] {
    return this.#endpoints.map(({ url }) => url);
  }

  /** The index of the endpoint that gets the next request. */
  get currentIndex(): number {
    return this.#turn;
  }

  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** Aborted by `close`. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** If this is true, unreachable endpoints mean an outage, and not a wrong URL. */
  get hasReachedNode(): boolean {
    return this.#http.hasConnected;
  }

  /** For the calls of one lock or lease. Returns undefined if it must share connections. */
  reserveConnection(): OwnConnection | undefined {
    return this.#lanes.reserveConnection();
  }

  /**
   * Sends a request with retries, and returns the JSON response. Rejects with QuorateError, whose
   * outcome is `unknown` if an attempt may have been applied and no later attempt ruled that out.
   */
  async call<Body>(call: Call, options: InternalCallOptions = {}): Promise<Body> {
    const timeoutMs = this.#begin(options);
    const attempts = new LinkedController(options.signal);
    const late = Promise.withResolvers<Body>();
    const pending: PendingCall<Body> = {
      call: withIdempotencyKey(call),
      lane: options.connectionLane ?? "ordinary",
      ownConnection: options.ownConnection,
      lastNode: this.#turn,
      timeoutMs,
      endsAt: recentNow() + timeoutMs + (call.waitMs ?? 0),
      hedgeMs: options.hedgeMs,
      signal: attempts.signal,
      failures: [],
      unreachable: new Set(),
      slow: [],
      late,
    };
    this.#budget.earn();
    try {
      const body = await Promise.race([this.#sendWithRetries(pending), late.promise]);
      throwIfValuesOmitted(body);
      return body;
    } finally {
      if (pending.slow.length > 0) attempts.abort();
      attempts.unlink();
    }
  }

  /** Throws if the options are invalid, or if the call must not start. Returns its timeout. */
  #begin(options: CallOptions): number {
    validateOptions(options);
    const timeoutMs = optional(validateTimeout, "timeoutMs", options.timeoutMs) ?? this.#timeoutMs;
    options.signal?.throwIfAborted();
    if (this.#closing.signal.aborted) throw closedError("not_applied");
    return timeoutMs;
  }

  async #sendWithRetries<Body>(pending: PendingCall<Body>): Promise<Body> {
    const { signal, failures } = pending;
    for (;;) {
      const route = this.#lanes.routeOf(pending);
      if (route === null) {
        if (await mayReplaceAttempt(pending)) continue;
        break;
      }
      const { queue } = route;
      const slot = queue === null ? null : (queue.take() ?? (await queue.wait(waitOf(pending))));
      if (queue !== null && slot === null && !mayExceedLimit(pending)) {
        failures.push(queueTimeoutError());
        break;
      }
      const turn = slot ?? route.node ?? this.#turn;
      pending.lastNode = turn;
      const result = await this.#attemptUntilSlow(pending, turn, {
        queue: slot === null ? null : queue,
        pool: route.pool,
      });
      if (result.kind === "succeeded") return result.body;
      const { error } = result;
      if (error.code === "UNREACHABLE") pending.unreachable.add(turn);
      else pending.unreachable.clear();
      if (mayOmitKey(pending, error)) {
        pending.call = withoutIdempotencyKey(pending.call);
        continue;
      }
      if (isTransient(error)) this.#failOver(turn);
      if (result.kind === "slow") continue;
      failures.push(error);
      if (result.kind === "final" || !(await this.#backOff(pending, error))) break;
    }
    // A slow attempt may still succeed, and end the call first.
    const slow = failures.slice(-1).every(isTransient) ? pending.slow : [];
    await Promise.all(slow.map(({ ended }) => ended));
    signal.throwIfAborted();
    throw combineFailures(failures, pending.call);
  }

  /** Waits until an attempt ends, or until it is slow and another may start beside it. */
  async #attemptUntilSlow<Body>(
    pending: PendingCall<Body>,
    turn: number,
    { queue, pool }: Route,
  ): Promise<AttemptResult<Body>> {
    const endpoint = this.#endpointOf(turn);
    const request = withEncodedBody(pending.call);
    const upload = Upload.of(request.body);
    const { timeoutMs, hedgeMs } = attemptTimes(pending, { isLarge: upload !== null });
    const startedAt = recentNow();
    // No node can apply a request before it has the last chunk.
    const retriesEnd = (): number => retriesEndOf(pending, upload?.progressAt ?? startedAt);
    const sent = { ...request, upload, pool };
    const attempt = this.#attempt(pending, sent, { turn, timeoutMs })
      .finally(() => queue?.release(turn))
      .then((response) => {
        if (pending.ownConnection !== undefined) pending.ownConnection.node = turn;
        return parseJsonBody<Body>(response);
      });
    try {
      const watch = { endpoint, upload, timeoutMs, hedgeMs };
      if (hedgeMs < timeoutMs && (await this.#isSlow(attempt, watch))) {
        const error = timeoutError(endpoint);
        const isWithdrawn = upload?.withdraw(error) === true;
        const endsAt = retriesEnd();
        if (!isWithdrawn && this.#reserveRetry({ ...pending, endsAt }, error, 0)) {
          pending.endsAt = endsAt;
          keepSlowAttempt(pending, attempt, error);
          return { kind: "slow", error };
        }
      }
      return { kind: "succeeded", body: await attempt };
    } catch (error) {
      pending.signal.throwIfAborted();
      if (!(error instanceof QuorateError)) throw error;
      if (error.code === "NO_ANSWER" && upload?.withdraw(error) === true) {
        return { kind: "failed", error: incompleteUploadError(error) };
      }
      if (error.outcome === "unknown") pending.endsAt = retriesEnd();
      // The members are still replicating this copy, and another one would wait behind it. A node
      // that gives up early has only missed the outcome, which a retry learns.
      const hasWaited = recentNow() - startedAt >= hedgeMs;
      const isReplicating = upload !== null && error.code === "COMMIT_TIMEOUT" && hasWaited;
      return { kind: isReplicating ? "final" : "failed", error };
    }
  }

  /** A small request is slow after `hedgeMs`, and a large one after that long without progress. */
  #isSlow(attempt: Promise<unknown>, watch: AttemptWatch): Promise<boolean> {
    const { endpoint, upload, timeoutMs, hedgeMs } = watch;
    if (upload === null) return isPendingAfter(attempt, hedgeMs);
    const isNodeReady = (): Promise<boolean> => this.#quorumProbes.isReady(endpoint, hedgeMs);
    const standstillMs = Math.max(hedgeMs, timeoutMs / 2);
    return stalls(attempt, { upload, isNodeReady, silenceMs: hedgeMs, standstillMs });
  }

  /** Sends a request to one endpoint without retries, and returns the JSON response. */
  async callOne<Body>(url: string, request: HttpRequest, options: CallOptions): Promise<Body> {
    const endpoint = reportedEndpoint(url, this.#endpoints, this.#identity);
    const timeoutMs = this.#begin(options);
    const { signal } = options;
    const endsAt = recentNow() + timeoutMs;
    const queue =
      this.#nodeQueues.get(endpoint.origin) ?? new ConnectionQueue(this.#maxConnections, () => 0);
    this.#nodeQueues.set(endpoint.origin, queue);
    const waiting = new LinkedController(signal);
    const until = latestStartOf({ endsAt, timeoutMs });
    const node =
      queue.take() ?? (await queue.wait({ until, signal: waiting.signal, isRetry: false }));
    waiting.unlink();
    if (node === null) throw signal?.aborted ? signal.reason : queueTimeoutError();
    const send = (combined: AbortSignal) => this.#http.request(endpoint, request, combined);
    const response = this.#withTimeout(
      Math.max(1, endsAt - recentNow()),
      { endpoint, signals: [signal] },
      send,
    );
    return parseJsonBody<Body>(await response.finally(() => queue.release(node)));
  }

  /**
   * Opens a streaming response. Each endpoint is tried once, and has `timeoutMs` to send headers.
   * Rejects with QuorateError. Reading the chunks also rejects with it if the stream breaks.
   */
  async open(request: HttpRequest, options: CallOptions = {}): Promise<HttpStream> {
    const ms = this.#begin(options);
    for (let left = this.#endpoints.length; ; left--) {
      const turn = this.#turn;
      const endpoint = this.#endpointOf(turn);
      const stream = new LinkedController(this.#closing.signal, options.signal);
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

  #endpointOf(turn: number): Endpoint {
    const endpoint = this.#endpoints[turn];
    if (endpoint === undefined) throw new TypeError("at least one endpoint is required");
    return endpoint;
  }

  /** Switches to the next endpoint. Concurrent calls that saw the same failure switch only once. */
  #failOver(turn: number): void {
    if (this.#turn === turn) this.#moveTo((turn + 1) % this.#endpoints.length);
  }

  #moveTo(turn: number): void {
    this.#turn = turn;
    this.#lanes.admit();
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

  async #attempt(
    { call: { kind, waitMs = 0 }, signal }: PendingCall,
    request: HttpRequest,
    { turn, timeoutMs }: { readonly turn: number; readonly timeoutMs: number },
  ): Promise<HttpResponse> {
    const endpoint = this.#endpointOf(turn);
    const holdMs = kind === "write" ? Math.min(timeoutMs, WRITE_HOLD_MAX_MS) : timeoutMs;
    const signals = [signal, request.upload?.withdrawn];
    const response = this.#withTimeout(timeoutMs, { endpoint, signals }, (combined) => {
      return this.#http.request(endpoint, withTimeoutHeader(request, holdMs), combined);
    });
    return waitMs > 0 ? response : this.#avoidWhileSilent(response, turn);
  }

  /** Leaves the current endpoint if its response is late, and returns to it if it was only slow. */
  async #avoidWhileSilent(pending: Promise<HttpResponse>, turn: number): Promise<HttpResponse> {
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
    if (hasLeft) this.#moveTo(turn);
    return response;
  }

  /** A healthy follower is also silent while its leader is frozen, which may be the next node. */
  async #isNextReady(): Promise<boolean> {
    if (this.#endpoints.length === 1) return false;
    const next = this.#endpointOf((this.#turn + 1) % this.#endpoints.length);
    return await this.#probes.isReady(next, SILENCE_MS);
  }

  /** Runs `work` with a signal that aborts after `ms`, on one of `signals`, or on close. */
  async #withTimeout<T>(
    ms: number,
    {
      endpoint,
      signals,
    }: { readonly endpoint: Endpoint; readonly signals: readonly (AbortSignal | undefined)[] },
    work: (combined: AbortSignal) => Promise<T>,
  ): Promise<T> {
    // The request was waiting for a connection or a retry.
    if (this.#closing.signal.aborted) throw closedError("not_applied");
    const attempt = new LinkedController(this.#closing.signal, ...signals);
    const timer = setTimeout(() => attempt.abort(timeoutError(endpoint)), ms);
    try {
      return await work(attempt.signal);
    } finally {
      attempt.unlink();
      clearTimeout(timer);
    }
  }

  /** Backs off after a failure. Resolves to false if the call must not be retried. */
  async #backOff(pending: PendingCall, error: QuorateError): Promise<boolean> {
    const { call, endsAt, signal } = pending;
    const isUnsent = error.code === "UNREACHABLE";
    const mayRepeat = call.kind === "once" ? isUnsent : isTransient(error);
    const isAllUnreachable = isUnsent && hasTriedAll(pending, this.#endpoints.length);
    if (!mayRepeat) return false;
    // An unsent request adds no load: it needs no backoff.
    if (isUnsent && !isAllUnreachable && recentNow() < endsAt) return true;
    const ms = retryDelayMs(pending);
    const times = { delayMs: ms, clientTimeoutMs: this.#timeoutMs };
    const needsTime = isAllUnreachable && !isPersistent(pending);
    if (needsTime && !mayConnectAgain(pending, times)) return false;
    pending.unreachable.clear();
    if (!this.#reserveRetry(pending, error, ms)) return false;
    await pauseWhileOpen(ms, this.#closing.signal, signal);
    // After a suspend, the cluster may have forgotten the idempotency key.
    return recentNow() < endsAt;
  }

  /** Charges a retry after `delayMs` to the budget. False if it or the deadline allows none. */
  #reserveRetry(pending: PendingCall, error: QuorateError, delayMs: number): boolean {
    const { failures } = pending;
    if (recentNow() + delayMs >= latestRetryOf(pending)) return false;
    if (isPersistent(pending)) return true;
    const isFirst = failures.every((each) => each === error || each.code === "UNREACHABLE");
    return (isFirst && NODE_FAILURES.has(error.code)) || this.#budget.spend();
  }
}

function parseJsonBody<Body>({ status, body }: HttpResponse): Body {
  try {
    return JSON.parse(body) as Body;
  } catch (error) {
    throw badResponseError(status, error); // The body was probably altered in transit.
  }
}
