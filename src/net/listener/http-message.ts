/** The rules of HTTP messages (RFC 9110) that both APIs need. */
import type { IncomingMessage } from "node:http";

/** The `WWW-Authenticate` header that asks for a token. Every 401 must have a challenge. */
export const TOKEN_CHALLENGE = 'Bearer realm="quorate"';

/** Whether requests with this method change nothing. */
export function isSafe(method: string | undefined): boolean {
  return method === "GET" || method === "HEAD" || method === "OPTIONS";
}

/** Whether the headers promise a body of at most `bytesMax` bytes. */
export function hasBodyWithin({ headers }: IncomingMessage, bytesMax: number): boolean {
  return !("transfer-encoding" in headers) && Number(headers["content-length"] ?? 0) <= bytesMax;
}

/**
 * The weight that `Accept` or `Accept-Encoding` gives to a name. It is 0 if the name is refused or
 * not listed. Wildcards do not count, because they ask for the default.
 */
export function weightOf(name: string, header = ""): number {
  const list = header.toLowerCase();
  if (!list.includes(name)) return 0;
  const item = list.split(",").find((each) => each.split(";")[0]?.trim() === name);
  return item === undefined ? 0 : Number(/;\s*q=([\d.]+)/.exec(item)?.[1] ?? 1);
}

/**
 * A request that is sent while the node closes the connection is lost, so a load balancer must
 * close first. nginx and AWS close after a minute, Google after ten, and Envoy after an hour.
 */
export const KEEP_ALIVE_TIMEOUT_MS = 3_660_000;
/** The `Keep-Alive` header. Without it, clients in Node.js close an idle connection in seconds. */
export const KEEP_ALIVE_HINT = `timeout=${KEEP_ALIVE_TIMEOUT_MS / 1_000}`;
