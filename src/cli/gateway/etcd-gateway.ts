/** A client for the etcd v3 JSON gateway, which etcd and Quorate both serve. Bytes are base64. */
import { Buffer } from "node:buffer";
import { json, text as readText } from "node:stream/consumers";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import type { CallerOptions, CallOptions } from "../../client/transport/caller.ts";
import { type Endpoint, parseEndpoint } from "../../client/transport/endpoint.ts";
import { QuorateError } from "../../client/error.ts";
import type { UncheckedResponse } from "../../client/transport/http-client.ts";
import type { TlsOptions } from "../../client/index.ts";
import { LinkedController } from "../../client/linked-controller.ts";
import { pause } from "../../client/transport/retries.ts";
import { endOfPrefix } from "../../lib/bytes.ts";
import { MIB } from "../../lib/read-input.nodejs.ts";
import { decodeStream } from "../../lib/text.nodejs.ts";
import { printable } from "../../lib/text.ts";
import { CommandError, EXIT } from "../exit.ts";
import { GatewayHttp } from "./gateway-http.ts";
import { readLines } from "../arguments/lines.ts";
import { tlsAdvice } from "../arguments/tls-flags.ts";

/** A key-value pair in the gateway's JSON. Integers are strings, and zero values are omitted. */
export interface GatewayKey {
  readonly key: string;
  readonly value?: string;
  readonly mod_revision: string;
  readonly lease?: string;
}

/** The keys from `key` up to, but not including, `range_end`. */
export interface KeyRange {
  readonly key: string;
  readonly range_end: string;
}

/** Returns the range of a prefix. In etcd, `\0` means the first key, or no upper bound. */
export function gatewayPrefixRange(prefix: string): KeyRange {
  const key = textToByteString(prefix);
  return { key: btoa(key || "\0"), range_end: btoa(endOfPrefix(key) ?? "\0") };
}

/** Returns the smallest key after this one, where the next page starts. */
export function keyAfter({ key }: GatewayKey): string {
  return btoa(`${atob(key)}\0`);
}

/** One page of a range response. */
export interface KeysPage {
  readonly header: { readonly revision: string };
  readonly kvs?: readonly GatewayKey[];
  readonly more?: boolean;
}

export interface GatewayEvent {
  /** Omitted for a put. */
  readonly type?: "DELETE";
  readonly kv: GatewayKey;
}

export interface WatchMessage {
  readonly canceled?: boolean;
  readonly cancel_reason?: string;
  readonly compact_revision?: string;
  readonly events?: readonly GatewayEvent[];
}

type Body = Readonly<Record<string, unknown>>;

interface Reply {
  readonly status: number;
  readonly text: string;
}

interface Exchange {
  readonly body: Body;
  /** Selects the endpoint. */
  readonly attempt: number;
  readonly limitMs: number;
  readonly signal: AbortSignal | undefined;
}

const STATUS_OK = 200;
/** The maximum number of attempts per request. Endpoints are tried in rotation. */
const ATTEMPTS = 20;
const RETRY_DELAY_MS = 250;
/** The minimum timeout of an attempt. Normally the endpoints share the remaining time. */
const ATTEMPT_MIN_MS = 1_000;
/** Error bodies are truncated, because a proxy may return a whole HTML page. */
const EXCERPT_CHARS_MAX = 300;
/** A string of Node.js can be only slightly longer. */
const WATCH_MESSAGE_BYTES_MAX = 500 * MIB;

/** Returns a gateway client for the cluster that the command is connected to. */
export function createGatewayClient(access: CallerOptions): EtcdGateway {
  const endpoints = access.endpoints.map((url) => parseEndpoint(url, access));
  return new EtcdGateway(endpoints, access);
}

export class EtcdGateway {
  readonly #endpoints: readonly Endpoint[];
  readonly #http: GatewayHttp;
  readonly #timeoutMs: number;
  /** The endpoint that responded last, where the next request starts. */
  #current = 0;
  #watches = 0;

  constructor(
    endpoints: readonly Endpoint[],
    { timeoutMs, ...tls }: TlsOptions & Pick<CallerOptions, "timeoutMs">,
  ) {
    this.#endpoints = endpoints;
    this.#timeoutMs = timeoutMs;
    this.#http = new GatewayHttp(tls);
  }

  /**
   * Rejects with CommandError, or with the signal's reason. A request may be applied twice if its
   * response is lost. The timeout includes retries, but restarts while a response is arriving.
   */
  async call<Result>(
    path: string,
    body: Body,
    { signal }: Pick<CallOptions, "signal"> = {},
  ): Promise<Result> {
    const endsAt = performance.now() + this.#timeoutMs;
    const [first, count] = [this.#current, this.#endpoints.length];
    /** The last problem of each endpoint. */
    const problems = new Map<number, string>();
    /** The endpoints where a retry cannot help, because their TLS handshake has failed. */
    const unusable = new Set<number>();
    for (let tried = 0; tried < ATTEMPTS && unusable.size < count; tried++) {
      if (tried >= count) await pause(RETRY_DELAY_MS, signal);
      const leftMs = endsAt - performance.now();
      if (tried > 0 && leftMs <= 0) break;
      const limitMs = Math.min(leftMs, Math.max(leftMs / count, ATTEMPT_MIN_MS));
      const attempt = (first + tried) % count;
      const where = `${this.#endpointFor(attempt).url}: /v3/${path}`;
      try {
        const reply = await this.#exchange(path, { body, attempt, limitMs, signal });
        this.#current = attempt;
        if (reply.status === STATUS_OK) return JSON.parse(reply.text) as Result;
        problems.set(attempt, `${where} ${errorMessageOf(reply)}`);
        if (!isRetryable(reply)) break;
      } catch (error) {
        signal?.throwIfAborted();
        problems.set(attempt, failureMessageOf(error, where));
        if (error instanceof QuorateError && !error.retryable) unusable.add(attempt);
      }
    }
    throw new CommandError([...problems.values()].join("; "), EXIT.failed);
  }

  /** Whether any endpoint lets this client read the range. Each is tried once. */
  async canRead(range: KeyRange, timeoutMs: number): Promise<boolean> {
    const body = { ...range, limit: 1, keys_only: true };
    const attempts = this.#endpoints.map(async (_, attempt) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const { chunks } = await this.#send("kv/range", { body, attempt, signal });
      return "header" in ((await json(chunks)) as object);
    });
    return (await Promise.allSettled(attempts)).some((one) => "value" in one && one.value);
  }

  /**
   * Yields the messages of one watch until the connection closes or the signal aborts. Throws
   * CommandError if the server rejects the watch. Any other error is retryable.
   */
  async *watch(create: Body, signal: AbortSignal): AsyncGenerator<WatchMessage, void> {
    const body = { create_request: create };
    const attempt = this.#watches++;
    const url = `${this.#endpointFor(attempt).url}/v3/watch`;
    const { status, chunks } = await this.#send("watch", { body, attempt, signal });
    if (status !== STATUS_OK) {
      const reply = { status, text: await readText(chunks) };
      const text = `${url} ${errorMessageOf(reply)}`;
      throw isRetryable(reply) ? new Error(text) : new CommandError(text, EXIT.failed);
    }
    for await (const lines of readLines(decodeStream(chunks, url), url, WATCH_MESSAGE_BYTES_MAX)) {
      for (const line of lines) {
        if (line === "") continue;
        const { result } = JSON.parse(line) as { readonly result?: WatchMessage };
        if (result === undefined) throw new Error(`${url} returned ${excerpt(line)}`);
        yield result;
      }
    }
  }

  /** Sends a request and reads its response. Rejects if the server is silent for `limitMs`. */
  async #exchange(path: string, { limitMs, signal, ...request }: Exchange): Promise<Reply> {
    const timeout = new LinkedController(signal);
    const timer = setTimeout(() => timeout.abort(new Error("timed out")), limitMs);
    try {
      const { status, chunks } = await this.#send(path, { ...request, signal: timeout.signal });
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) {
        timer.refresh();
        parts.push(chunk);
      }
      return { status, text: Buffer.concat(parts).toString() };
    } finally {
      clearTimeout(timer);
      timeout.unlink();
    }
  }

  #send(
    path: string,
    { body, attempt, signal }: { body: Body; attempt: number; signal: AbortSignal },
  ): Promise<UncheckedResponse> {
    const request = { method: "POST", path: `/v3/${path}`, json: body } as const;
    return this.#http.open(this.#endpointFor(attempt), request, signal);
  }

  #endpointFor(attempt: number): Endpoint {
    return this.#endpoints[attempt % this.#endpoints.length] as Endpoint;
  }
}

/** Describes a request that got no usable response. A QuorateError names its endpoint itself. */
function failureMessageOf(error: unknown, where: string): string {
  if (!(error instanceof QuorateError)) {
    return `${where} ${error instanceof Error ? error.message : String(error)}`;
  }
  const advice = tlsAdvice(error);
  return advice === undefined ? error.message : `${error.message}; ${advice}`;
}

function isRetryable({ status }: Reply): boolean {
  return status >= 500 || status === 408 || status === 429;
}

function errorMessageOf({ status, text }: Reply): string {
  return `returned ${status}: ${excerpt(text)}`;
}

function excerpt(text: string): string {
  return printable(text.trim(), EXCERPT_CHARS_MAX);
}
