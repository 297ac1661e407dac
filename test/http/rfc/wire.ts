/**
 * Sends requests exactly as they are written, and checks the rules for every response.
 *
 * A node deviates from RFC 9110 and RFC 9112 in these points:
 * - A client that half-closes its connection, as `nc -N` does, gets no response, although its write
 *   may be applied. That looks like a disconnect, which must end a watch or a wait.
 * - A request that cannot be parsed gets no 400 while earlier requests on its connection are
 *   pending. The node closes the connection, because a client would take the 400 for the response
 *   to an earlier write.
 * - Data that arrives together with a request that has `Upgrade` can be discarded, because Node.js
 *   gives it to the new protocol.
 * - The JSON form and the raw form of a key share one strong ETag, and every put returns that ETag.
 *   An ETag identifies a revision, not a representation.
 * - The node responds with 400 to an ETag that is not in Quorate's format, and to a conditional
 *   header on anything but a read or write of a single key. A condition compares one revision of
 *   one key. Probes, web pages, status routes and etcd's JSON gateway ignore conditional headers.
 * - 9112 §9.8: A dropped connection gets no TLS closure alert, so that a client that does not read
 *   cannot delay the closing.
 * - 9112 §3.2: A `Host` that is malformed, or repeated with the same value, is accepted, because
 *   some proxies send one. The host check reads `Host` even with an absolute URL.
 * - 9110 §9.3.2: The error for an unparsable `HEAD` has a body, because its method is unknown.
 * - 9110 §7.4: The scheme of an absolute URL is ignored, because a proxy may have terminated TLS.
 * - 9110 §5.6.4: A `charset` with a backslash escape gets 415. No supported charset needs one.
 * - 9110 §14.4: `POST` refuses a partial `Content-Range`, because it stores a whole value.
 * - 9110 §13.2.1: Reading a missing key with `If-Match` gets 412, not 404, as a write does.
 * - 9112 §3: A URL over 16 KiB gets 431, not 414. Node.js has one limit for the URL and headers.
 *
 * Where the standards leave a choice:
 * - A partial `Content-Range` gets 400, a content coding 415, and a transfer coding other than
 *   `chunked` 501.
 * - Every 401 response has a `Bearer` challenge. It also has a `Basic` challenge, unless the
 *   request comes from a browser or goes to etcd's JSON gateway.
 * - `Range`, `If-Range`, `If-Modified-Since` and `If-Unmodified-Since` are ignored.
 */
import { once } from "node:events";
import { buffer } from "node:stream/consumers";
import { expect } from "vitest";
import type { EtcdSite } from "../../etcd/api/etcd-site.ts";

export interface Request {
  /** The method and the target. */
  readonly line: string;
  readonly fields?: readonly string[];
  readonly body?: string;
}

export interface Response {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** A byte string. */
  readonly body: string;
}

export const CLOSE = "connection: close";

export function head(...lines: readonly string[]): string {
  return `${lines.join("\r\n")}\r\n\r\n`;
}

/** Serializes a request as HTTP/1.1. */
export function message({ line, fields = [], body = "" }: Request, ...more: string[]): string {
  const length = body === "" ? [] : [`content-length: ${body.length}`];
  return head(`${line} HTTP/1.1`, "host: x", ...length, ...fields, ...more) + body;
}

/** Sends a byte string, and returns all responses once the node has closed the connection. */
export async function exchange({ site }: EtcdSite, text: string): Promise<Response[]> {
  const connection = await site.connect();
  connection.send(Buffer.from(text, "latin1"));
  return parseResponses(await connection.untilClosed(), text.startsWith("HEAD"));
}

export function parseResponses(text: string, isHead = false): Response[] {
  if (text === "") return [];
  const start = text.indexOf("\r\n\r\n") + 4;
  const [statusLine = "", ...lines] = text.slice(0, start - 4).split("\r\n");
  expect(statusLine, "RFC 9112 §4").toMatch(/^HTTP\/1\.1 \d{3} [ -~]*$/);
  for (const line of lines) expect(line, "RFC 9112 §2.2, §5").toMatch(/^[\w-]+: [!-~][ -~]*$/);
  const headers = Object.fromEntries(lines.map(splitField));
  expect(Object.keys(headers), "RFC 9110 §5.3").toHaveLength(lines.length);
  const status = Number(statusLine.split(" ")[1]);
  const isEmpty = isHead || [100, 204, 304].includes(status);
  const end = start + (isEmpty ? 0 : Number(headers["content-length"] ?? text.length));
  const response = checked({ status, headers, body: text.slice(start, end) }, isHead);
  return [response, ...parseResponses(text.slice(end))];
}

export async function overHttp1(site: EtcdSite, request: Request): Promise<Response> {
  const responses = await exchange(site, message(request, CLOSE));
  expect(responses).toHaveLength(1);
  return responses[0];
}

export async function overHttp2(site: EtcdSite, request: Request): Promise<Response> {
  const { line, fields = [], body = "" } = request;
  const [method, path] = line.split(" ");
  const sent = { ":method": method, ":path": path, ...Object.fromEntries(fields.map(splitField)) };
  const session = site.session();
  try {
    const stream = session.request(sent, { endStream: body === "" });
    if (body !== "") stream.end(body, "latin1");
    const [[headers], bytes] = await Promise.all([once(stream, "response"), buffer(stream)]);
    const response = { status: headers[":status"], headers, body: bytes.toString("latin1") };
    return checked(response, method === "HEAD");
  } finally {
    session.destroy();
  }
}

function splitField(line: string): [string, string] {
  const colon = line.indexOf(":");
  return [line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim()];
}

function checked(response: Response, isHead: boolean): Response {
  const { status, headers, body } = response;
  const { date = "", "content-length": length, "transfer-encoding": coding } = headers;
  if (status >= 200) expect(date, "RFC 9110 §5.6.7, §6.6.1").toBe(new Date(date).toUTCString());
  if ([100, 204, 304].includes(status)) {
    expect(length ?? coding, "RFC 9110 §8.6, RFC 9112 §6.1").toBeUndefined();
  } else if (length !== undefined) {
    expect(coding, "RFC 9112 §6.2").toBeUndefined();
    expect(body, "RFC 9110 §8.6, §9.3.2").toHaveLength(isHead ? 0 : Number(length));
  }
  return response;
}
