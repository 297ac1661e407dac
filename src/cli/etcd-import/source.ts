/**
 * A client for the source etcd. Uses gRPC, because the JSON gateway may be disabled and does not
 * support certificate authentication.
 */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type CallOptions,
  Code,
  ConnectError,
  createClient,
  type Transport,
} from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import type { Endpoint } from "../../client/transport/endpoint.ts";
import { connectionProblem } from "../../client/transport/http-client.ts";
import { LinkedController } from "../../client/linked-controller.ts";
import { secureContextOf, type TlsOptions } from "../../client/transport/tls-options.ts";
import { type OpenFile, spoolToTempFile } from "../../etcd/files/files.ts";
import { Auth, KV, Maintenance, Watch, type WatchResponse } from "../../etcd/proto/etcd_pb.ts";
import { CommandError, EXIT } from "../exit.ts";
import { AccessError } from "./access-error.ts";

export interface ImportSourceOptions {
  readonly endpoints: readonly Endpoint[];
  readonly tls: TlsOptions;
  readonly account: { readonly user: string; readonly password: string } | null;
  readonly timeoutMs: number;
  readonly warn: (text: string) => void;
}

/** The revision that a request needs is compacted. */
export class CompactedError extends Error {
  override readonly name = "CompactedError";
}

/** One attempt of a request, on one endpoint. */
type Attempt<Result> = (
  transport: Transport,
  options: CallOptions & { readonly timeoutMs: number },
) => Promise<Result>;

interface Connection {
  readonly endpoint: Endpoint;
  readonly sessions: Http2SessionManager;
  readonly transport: Transport;
}

/** A range with this byte as both start and end selects all keys. */
const ZERO = Uint8Array.of(0);
const RETRY_DELAY_MS = 250;
/**
 * How long Node.js tries one address of a name. Its default is too short for a distant host. An
 * HTTP/2 session needs its socket at once, so it cannot race the addresses.
 */
const ADDRESS_TIMEOUT_MS = 2_000;
/** etcd closes connections that ping more often than every 5 seconds. */
const PINGS = { pingIntervalMs: 10_000, pingTimeoutMs: 10_000 };
/** The gRPC codes that are not retryable. */
const NON_RETRYABLE_CODES = new Set([
  Code.InvalidArgument,
  Code.PermissionDenied,
  Code.FailedPrecondition,
  Code.Unimplemented,
]);
const NEEDS_TOKEN = /invalid auth token|revision of auth store is old|user name is empty/;

export class ImportSource {
  /** How long a request is retried after every endpoint has failed once. */
  retryTimeoutMs: number;
  readonly #options: ImportSourceOptions;
  readonly #connections: readonly Connection[];
  /** Incremented on failover. Modulo the number of connections, it selects the current one. */
  #failovers = 0;
  /** The auth token. Null before authentication, and empty if etcd does not require one. */
  #token: string | null = null;
  #clusterId: bigint | null = null;
  #isClosed = false;

  constructor(options: ImportSourceOptions) {
    this.#options = options;
    this.retryTimeoutMs = options.timeoutMs;
    const secureContext = secureContextOf(options.tls);
    const socket = {
      autoSelectFamilyAttemptTimeout: Math.ceil(
        Math.min(ADDRESS_TIMEOUT_MS, options.timeoutMs / 2),
      ),
      ...(secureContext !== null && { secureContext }),
    };
    this.#connections = options.endpoints.map((endpoint) => {
      const sessions = new Http2SessionManager(endpoint.origin, PINGS, socket);
      const transport = createGrpcTransport({ baseUrl: endpoint.url, sessionManager: sessions });
      return { endpoint, sessions, transport };
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const { sessions } of this.#connections) sessions.abort();
  }

  /** Returns etcd's current revision. */
  revision(signal?: AbortSignal): Promise<number> {
    return this.call((transport, options) => this.#revision(transport, options), signal);
  }

  /** Downloads a snapshot to a temporary file. The snapshot is stale if the member lags. */
  snapshot(onProgress: (bytes: number) => void, signal: AbortSignal): Promise<OpenFile> {
    return this.call(async (transport, { timeoutMs, ...options }) => {
      await this.#revision(transport, { ...options, timeoutMs });
      async function* blobs() {
        let bytes = 0;
        for await (const { blob } of createClient(Maintenance, transport).snapshot({}, options)) {
          onProgress((bytes += blob.length));
          yield blob;
        }
      }
      return spoolToTempFile(blobs());
    }, signal);
  }

  /**
   * Watches all keys from the revision that `next` returns, until `take` returns true. The watch is
   * unfiltered so that it sees every revision. Otherwise, with an idle prefix, etcd could compact
   * the resume point.
   */
  watch(
    next: () => number,
    take: (response: WatchResponse) => Promise<boolean>,
    signal: AbortSignal,
  ): Promise<void> {
    return this.call(async (transport, { timeoutMs, ...options }) => {
      // Detects an unresponsive endpoint or an expired token before the watch starts.
      await this.#revision(transport, { ...options, timeoutMs });
      const ending = new LinkedController(signal);
      const ended = once(ending.signal, "abort");
      async function* requests() {
        const value = { key: ZERO, rangeEnd: ZERO, startRevision: BigInt(next()) };
        yield { requestUnion: { case: "createRequest" as const, value } };
        await ended;
      }
      const streamOptions = { ...options, signal: ending.signal };
      try {
        for await (const response of createClient(Watch, transport).watch(
          requests(),
          streamOptions,
        )) {
          if (response.compactRevision > 0n) throw new CompactedError();
          if (response.canceled) throw new ConnectError(response.cancelReason, Code.Aborted);
          if (await take(response)) return;
        }
        throw new ConnectError("the watch was closed", Code.Unavailable);
      } finally {
        ending.abort();
      }
    }, signal);
  }

  /**
   * Runs `work`, and fails over between endpoints. Rejects with CommandError, CompactedError, the
   * signal's reason, or any non-gRPC error that `work` throws.
   */
  async call<Result>(work: Attempt<Result>, signal?: AbortSignal): Promise<Result> {
    const problems = new Map<string, string>();
    let failingSince = performance.now();
    let hasWarned = false;
    for (let attempt = 1; ; attempt++) {
      if (this.#isClosed) throw new CommandError("the import was stopped", EXIT.failed);
      const failovers = this.#failovers;
      const connection = this.#connections[failovers % this.#connections.length] as Connection;
      const startedAt = performance.now();
      try {
        return await this.#attempt(connection, work, signal);
      } catch (error) {
        signal?.throwIfAborted();
        if (!(error instanceof ConnectError)) throw error;
        problems.set(connection.endpoint.url, this.#retryableMessageOf(error, connection.endpoint));
      }
      if (this.#failovers === failovers) this.#failovers++;
      // A stream that ran for a while before it failed resets the attempt count and the retry
      // timeout.
      const now = performance.now();
      if (now - startedAt > 2 * this.#options.timeoutMs) [attempt, failingSince] = [0, now];
      if (attempt < this.#connections.length) continue;
      const text = [...problems].map(([url, problem]) => `${url}: ${problem}`).join("; ");
      if (now - failingSince >= this.retryTimeoutMs) throw new AccessError(text);
      if (!hasWarned && now - failingSince > this.#options.timeoutMs) {
        this.#options.warn(`cannot reach etcd, retrying: ${text}`);
        hasWarned = true;
      }
      await sleep(RETRY_DELAY_MS);
    }
  }

  async #attempt<Result>(
    { endpoint, transport }: Connection,
    work: Attempt<Result>,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    // Requires a leader, so that a partitioned member fails the watch instead of stalling it.
    const headers = { ...endpoint.headers, hasleader: "true" };
    const options = { headers, timeoutMs: this.#options.timeoutMs, ...(signal && { signal }) };
    const token = (this.#token ??= await this.#signIn(transport, options));
    return work(transport, token === "" ? options : { ...options, headers: { ...headers, token } });
  }

  async #signIn(transport: Transport, options: CallOptions): Promise<string> {
    const { account } = this.#options;
    if (account === null) return "";
    try {
      const request = { name: account.user, password: account.password };
      return (await createClient(Auth, transport).authenticate(request, options)).token;
    } catch (error) {
      if (ConnectError.from(error).rawMessage.includes("authentication is not enabled")) return "";
      throw error;
    }
  }

  /** Returns the message of a retryable error. Throws if the error is not retryable. */
  #retryableMessageOf({ code, rawMessage, cause }: ConnectError, { url }: Endpoint): string {
    if (rawMessage.includes("required revision has been compacted")) throw new CompactedError();
    const needsToken = NEEDS_TOKEN.test(rawMessage);
    if (needsToken) this.#token = null;
    if (needsToken && this.#options.account !== null) return rawMessage;
    const isAboutUser = needsToken || /permission denied|authentication failed/.test(rawMessage);
    const advice = isAboutUser ? "; give --from-user, a user of etcd with the role root" : "";
    if (isAboutUser || (NON_RETRYABLE_CODES.has(code) && cause === undefined)) {
      throw new AccessError(`${url}: ${rawMessage}${advice}`);
    }
    const isFromSocket = cause instanceof Error && !(cause instanceof ConnectError);
    const problem = isFromSocket ? connectionProblem(cause) : rawMessage;
    const isTls = /certificate|ssl|tls/i.test(problem);
    const hint = isTls ? " (see --from-cacert, --from-cert and --from-key)" : "";
    return `${problem || Code[code]}${hint}`;
  }

  async #revision(transport: Transport, options: CallOptions): Promise<number> {
    const { header } = await createClient(KV, transport).range(
      { key: ZERO, countOnly: true },
      options,
    );
    const { clusterId = 0n, revision = 0n } = header ?? {};
    if ((this.#clusterId ??= clusterId) !== clusterId) {
      throw new CommandError("the URLs of --from belong to different clusters", EXIT.failed);
    }
    return Number(revision);
  }
}
