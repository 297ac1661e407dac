/** A client for the etcd v3 JSON gateway, which etcd and Quorate both serve. Bytes are base64. */
import { Buffer } from "node:buffer";
import { Agent, fetch, type Response } from "undici";
import type { CallerOptions, CallOptions } from "../client/caller.ts";
import { type Endpoint, parseEndpoint } from "../client/endpoint.ts";
import type { TlsOptions } from "../client/index.ts";
import { LinkedController } from "../client/linked-controller.ts";
import { pause } from "../client/retries.ts";
import { byteString, endOfPrefix } from "../lib/bytes.ts";
import { printable } from "../lib/text.ts";
import { CommandError, EXIT } from "./exit.ts";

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
  const key = byteString(Buffer.from(prefix));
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

interface Exchange {
  readonly body: Body;
  /** Selects the endpoint. */
  readonly attempt: number;
  readonly limitMs: number;
  readonly signal: AbortSignal | undefined;
}

/** The maximum number of attempts per request. Endpoints are tried in rotation. */
const ATTEMPTS = 20;
const RETRY_DELAY_MS = 250;
/** The minimum timeout of an attempt. Normally the endpoints share the remaining time. */
const ATTEMPT_MIN_MS = 1_000;
/** Error bodies are truncated, because a proxy may return a whole HTML page. */
const EXCERPT_CHARS_MAX = 300;

/** Returns a gateway client for the cluster that the command is connected to. */
export function createGatewayClient(access: CallerOptions): EtcdGateway {
  const endpoints = access.endpoints.map((url) => parseEndpoint(url, access));
  return new EtcdGateway(endpoints, access);
}

export class EtcdGateway {
  readonly #endpoints: readonly Endpoint[];
  readonly #dispatcher: Agent;
  readonly #timeoutMs: number;
  /** The endpoint that responded last, where the next request starts. */
  #current = 0;
  #watches = 0;

  constructor(
    endpoints: readonly Endpoint[],
    { ca, cert, key, timeoutMs }: TlsOptions & Pick<CallerOptions, "timeoutMs">,
  ) {
    this.#endpoints = endpoints;
    this.#timeoutMs = timeoutMs;
    this.#dispatcher = new Agent({ connect: { ca, cert, key } });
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
    let problem = "";
    for (let tried = 0; tried < ATTEMPTS; tried++) {
      if (tried >= count) await pause(RETRY_DELAY_MS, signal);
      const leftMs = endsAt - performance.now();
      if (tried > 0 && leftMs <= 0) break;
      const limitMs = Math.min(leftMs, Math.max(leftMs / count, ATTEMPT_MIN_MS));
      const attempt = (first + tried) % count;
      try {
        const { response, text } = await this.#exchange(path, { body, attempt, limitMs, signal });
        this.#current = attempt;
        if (response.ok) return JSON.parse(text) as Result;
        problem = errorMessageOf(response, text);
        if (!isRetryable(response)) break;
      } catch (error) {
        signal?.throwIfAborted();
        problem = error instanceof Error ? error.message : String(error);
      }
    }
    const urls = this.#endpoints.map(({ url }) => url).join(", ");
    throw new CommandError(`${urls}: /v3/${path} ${problem}`, EXIT.failed);
  }

  /** Whether any endpoint lets this client read the range. Each is tried once. */
  async canRead(range: KeyRange, timeoutMs: number): Promise<boolean> {
    const body = { ...range, limit: 1, keys_only: true };
    const attempts = this.#endpoints.map(async (_, attempt) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const response = await this.#send("kv/range", { body, attempt, signal });
      return "header" in ((await response.json()) as object);
    });
    return (await Promise.allSettled(attempts)).some((one) => "value" in one && one.value);
  }

  /**
   * Yields the messages of one watch until the connection closes or the signal aborts. Throws
   * CommandError if the server rejects the watch. Any other error is retryable.
   */
  async *watch(create: Body, signal: AbortSignal): AsyncGenerator<WatchMessage, void> {
    const body = { create_request: create };
    const response = await this.#send("watch", { body, attempt: this.#watches++, signal });
    if (!response.ok) {
      const text = `${response.url} ${errorMessageOf(response, await response.text())}`;
      throw isRetryable(response) ? new Error(text) : new CommandError(text, EXIT.failed);
    }
    if (response.body === null) return;
    let text = "";
    for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
      const lines = (text + chunk).split("\n");
      text = lines.pop() ?? "";
      for (const line of lines.filter((each) => each !== "")) {
        const { result } = JSON.parse(line) as { readonly result?: WatchMessage };
        if (result === undefined) throw new Error(`${response.url} returned ${excerpt(line)}`);
        yield result;
      }
    }
  }

  /** Sends a request and reads its response. Rejects if the server is silent for `limitMs`. */
  async #exchange(
    path: string,
    { limitMs, signal, ...request }: Exchange,
  ): Promise<{ readonly response: Response; readonly text: string }> {
    const timeout = new LinkedController(signal);
    const timer = setTimeout(() => timeout.abort(new Error("timed out")), limitMs);
    try {
      const response = await this.#send(path, { ...request, signal: timeout.signal });
      let text = "";
      for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
        timer.refresh();
        text += chunk;
      }
      return { response, text };
    } finally {
      clearTimeout(timer);
      timeout.unlink();
    }
  }

  #send(
    path: string,
    { body, attempt, signal }: { body: Body; attempt: number; signal: AbortSignal },
  ): Promise<Response> {
    const { url, headers } = this.#endpoints[attempt % this.#endpoints.length] as Endpoint;
    const options = { method: "POST", headers, signal, dispatcher: this.#dispatcher };
    return fetch(`${url}/v3/${path}`, { ...options, body: JSON.stringify(body) });
  }
}

function isRetryable({ status }: Response): boolean {
  return status >= 500 || status === 408 || status === 429;
}

function errorMessageOf({ status }: Response, text: string): string {
  return `returned ${status}: ${excerpt(text)}`;
}

function excerpt(text: string): string {
  return printable(text.trim(), EXCERPT_CHARS_MAX);
}
