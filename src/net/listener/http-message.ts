/** The rules of HTTP messages (RFC 9110) that both APIs need. */
import type { IncomingMessage } from "node:http";

/** Whether requests with this method change nothing. */
export function isSafe(method: string | undefined): boolean {
  return method === "GET" || method === "HEAD" || method === "OPTIONS";
}

/** Whether the headers promise a body of at most `bytesMax` bytes. */
export function hasBodyWithin({ headers }: IncomingMessage, bytesMax: number): boolean {
  return !("transfer-encoding" in headers) && Number(headers["content-length"] ?? 0) <= bytesMax;
}
