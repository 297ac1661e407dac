/**
 * Sends requests exactly as they are written, and checks the rules for every response.
 *
 * `docs/API.md` lists the deviations and their reasons.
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
