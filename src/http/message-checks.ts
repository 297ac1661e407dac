/**
 * Refuses requests that Node.js parses, although they are ambiguous or unsafe (RFC 9112).
 *
 * The node responds with 400 to a request with two different `Host` headers, and to an HTTP/1.0
 * request with `Transfer-Encoding`.
 */
import type { IncomingMessage } from "node:http";
import { StreamSocket } from "../net/listener/stream-socket.ts";
import { type Code, HttpError } from "./errors.ts";
import { HEADER_LINES_MAX } from "./limits.ts";
import { valuesOf } from "./request-headers.ts";

const ABSOLUTE_URL = /^[a-z]+:\/\/(?:[^/?#]*@)?([^:/?#][^/?#]*)\/?(.*)/i;

/** Returns the path and query. Proxies may send an absolute URL, whose host replaces `Host`. */
export function toOriginForm({ url = "/", headers }: IncomingMessage): string {
  const parts = url.startsWith("/") ? null : ABSOLUTE_URL.exec(url);
  if (parts === null) return url;
  headers.host = parts[1];
  return `/${parts[2]}`;
}

/** Returns the error for a malformed request, or else null. Call it after `toOriginForm`. */
export function checkMessage(request: IncomingMessage): HttpError | null {
  const { url = "/", rawHeaders, httpVersion } = request;
  if (rawHeaders.length > 2 * HEADER_LINES_MAX) {
    return malformed(`a request has at most ${HEADER_LINES_MAX} headers`, "HEADERS_TOO_LARGE");
  }
  if (!url.startsWith("/") && url !== "*") return malformed("the URL is not a valid HTTP URL");
  const hosts = valuesOf(request, "host");
  if (hosts.length === 0 && httpVersion === "1.1") return malformed("the Host header is missing");
  if (hosts.some((host) => host !== hosts[0])) return malformed("send only one Host header");
  return checkFraming(request);
}

/** Node.js removes the chunks and ignores other codings, whose bytes would become the value. */
function checkFraming({ headers, httpVersion, socket }: IncomingMessage): HttpError | null {
  const codings = headers["transfer-encoding"];
  if (codings === undefined || socket instanceof StreamSocket) return null;
  if (httpVersion !== "1.1") return malformed("Transfer-Encoding needs HTTP/1.1");
  if (/^(identity|[\s,])*chunked$/i.test(codings)) return null;
  const code = /,\s*chunked$/i.test(codings) ? "NOT_IMPLEMENTED" : "INVALID_REQUEST";
  return malformed("Transfer-Encoding can only be chunked", code);
}

/** Closes the connection, because a proxy may disagree about where the next request starts. */
function malformed(text: string, code: Code = "INVALID_REQUEST"): HttpError {
  return new HttpError(code, text, { headers: { connection: "close" } });
}
