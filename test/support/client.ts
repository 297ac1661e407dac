/** A minimal HTTP client for tests. */
import { type Dispatcher, request } from "undici";

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** The parsed JSON body, or an empty object if there was no body. */
  readonly body: Readonly<Record<string, unknown>>;
}

export interface CallOptions {
  readonly method?: Dispatcher.HttpMethod;
  readonly body?: unknown;
  readonly dispatcher?: Dispatcher;
  readonly headers?: Record<string, string>;
  /** By default ten seconds, or a minute for a request with a password. */
  readonly timeoutMs?: number;
}

/** Resolves to the response, whatever its status. Rejects on a timeout or a network error. */
export async function call(url: string, options: CallOptions = {}): Promise<Reply> {
  const { method = "GET", body, dispatcher, headers = {} } = options;
  // On a busy machine, hashing a password can take longer than a node's default timeout.
  const isHashed = body?.password !== undefined || headers["authorization"]?.startsWith("Basic ");
  const { timeoutMs = isHashed ? 60_000 : 10_000 } = options;
  const response = await request(url, {
    method,
    headers: {
      ...(isHashed && { "quorate-timeout-ms": String(timeoutMs) }),
      ...headers,
      ...(body !== undefined && { "content-type": "application/json" }),
    },
    body: body === undefined ? null : JSON.stringify(body),
    signal: AbortSignal.timeout(timeoutMs),
    ...(dispatcher !== undefined && { dispatcher }),
  });
  const text = await response.body.text();
  return {
    status: response.statusCode,
    headers: response.headers,
    body: text === "" ? {} : (JSON.parse(text) as Reply["body"]),
  };
}

/** The header for HTTP Basic authentication. */
export function basic(user: string, password: string) {
  const bytes = Buffer.from(`${user}:${password}`);
  return { authorization: `Basic ${bytes.toString("base64")}` };
}

/** The URL of a key on a node. */
export function keyUrl(node: { readonly url: string }, key: string): string {
  return `${node.url}/keys/${encodeURIComponent(key)}/`;
}

/** Writes a key. Throws unless the write is acknowledged. */
export async function put(node: { url: string }, key: string, value: string): Promise<Reply> {
  const reply = await call(keyUrl(node, key), { method: "POST", body: { value } });
  if (reply.status !== 200) throw new Error(`put ${key}: ${JSON.stringify(reply.body)}`);
  return reply;
}

/** Returns the value from a linearizable read. */
export async function get(node: { url: string }, key: string): Promise<string> {
  const reply = await call(keyUrl(node, key));
  if (reply.status !== 200) throw new Error(`get ${key}: ${JSON.stringify(reply.body)}`);
  return String(reply.body["value"]);
}
