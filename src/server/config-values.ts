/** Parsers for the values of settings. */
import { resolve } from "node:path";
import { z } from "zod";
import { originIn, urlIn, withScheme } from "../lib/node-url.ts";
import {
  parseBoolean,
  parseChoice,
  parseDuration,
  parseList,
  parseSize,
  UNIT_MS,
} from "../lib/parse.ts";
import { isNodeId, NODE_ID_RULE, type NodeId } from "../raft/types.ts";

/** Where to listen. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** A Unix domain socket. */
export interface SocketFile {
  readonly path: string;
}

export function nodeName() {
  return z.string().refine(isNodeId, `use ${NODE_ID_RULE}`);
}

/** A schema for a parser that returns null for invalid text. `must` says what is valid. */
function parsedBy<T>(parse: (text: string) => T | null, must: string) {
  return z.string().transform((text, context): T => {
    const value = parse(text.trim());
    if (value !== null) return value;
    context.addIssue(must);
    return z.NEVER;
  });
}

function wholeWithin(number: number | null, min: number, max: number): number | null {
  return number !== null && Number.isInteger(number) && number >= min && number <= max
    ? number
    : null;
}

export function wholeNumber(min: number, max: number) {
  const parse = (text: string) => wholeWithin(/^\d+$/.test(text) ? Number(text) : null, min, max);
  return parsedBy(parse, `use a whole number from ${min} to ${max}`);
}

/** Reads a size, in bytes. */
export function size(min: number, max: number) {
  const must = `use a whole number from ${min} to ${max}, or such a size with a unit (MB, MiB, GB)`;
  return parsedBy((text) => wholeWithin(parseSize(text), min, max), must);
}

/** Reads a duration as a whole number of `unit`, which is also the unit of a bare number. */
export function timeIn(unit: "ms" | "s", min: number, max: number) {
  const parse = (text: string) => {
    const ms = parseDuration(text, unit);
    return wholeWithin(ms === null ? null : ms / UNIT_MS[unit], min, max);
  };
  return parsedBy(
    parse,
    `use a whole number from ${min} to ${max} (${unit}), or a time such as 2s`,
  );
}

export function oneOf<const T extends string>(choices: readonly T[]) {
  return parsedBy((text) => parseChoice(text, choices), `use one of ${choices.join(", ")}`);
}

export function filePath() {
  return z
    .string()
    .min(1, "name a file")
    .transform((path) => resolve(path));
}

/** Reads a time of at least a second, and leaves it as text: see `durationMs`. */
export function duration() {
  const parse = (text: string) => (durationMs(text) >= UNIT_MS.s ? text : null);
  return parsedBy(parse, "use a time such as 30m, 6h or 1d");
}

export function durationMs(text: string): number {
  return parseDuration(text) ?? Number.NaN;
}

/** Reads a folder, or the URL of a place in S3. */
export function backupPlace() {
  const must = "name a folder, or s3://bucket/prefix";
  return z
    .string()
    .regex(/^(s3:\/\/[a-z0-9][a-z0-9.-]+(\/[^?]*)?(\?endpoint=.+)?|(?!\w+:\/\/).+)$/, must)
    .transform((text) => (text.startsWith("s3://") ? text : resolve(text)));
}

export function yesOrNo() {
  return parsedBy(parseBoolean, "use true or false");
}

export function address() {
  return parsedBy(addressIn, "use host:port, such as 127.0.0.1:4001");
}

/** Reads `host:port`, with IPv6 hosts in brackets. `:port` stands for all IPv4 addresses. */
function addressIn(text: string): Address | null {
  const [, inBrackets, plain, digits] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^:\s]+))?:(\d{1,5})$/.exec(text) ?? [];
  const port = wholeWithin(Number(digits), 1, 65_535);
  return port === null ? null : { host: inBrackets ?? plain ?? "0.0.0.0", port };
}

/** Reads `unix:path`, or else as `address`. */
export function addressOrSocket() {
  const parse = (text: string): Address | SocketFile | null => {
    const [, path] = /^unix:(?:\/\/)?(.+)$/.exec(text) ?? [];
    return path === undefined ? addressIn(text) : { path };
  };
  return parsedBy(parse, "use host:port, such as 127.0.0.1:4001, or unix:path");
}

/** The reverse of `addressOrSocket`. */
export function addressText(where: Address | SocketFile): string {
  if ("path" in where) return `unix:${where.path}`;
  const { host, port } = where;
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** A socket counts as a port that only this machine reaches. */
export function asAddress(where: Address | SocketFile): Address {
  return "path" in where ? { host: "localhost", port: 0 } : where;
}

/** Whether only this machine can connect to the host. */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || /^127\.\d+\.\d+\.\d+$/.test(host);
}

/** Reads a URL without a path. */
export function peerUrl() {
  return parsedBy(originIn, "use a URL without a path, such as http://127.0.0.1:5001");
}

/** Reads a URL that may have a path, as the node may be behind a proxy. */
export function clientUrl() {
  const must = "use a URL such as http://127.0.0.1:4001 or https://kv.example.org/n1";
  return parsedBy(clientUrlIn, must);
}

/** A URL without a scheme stays as it is: config.ts adds the scheme that the TLS settings imply. */
function clientUrlIn(text: string): string | null {
  return urlIn(withScheme(text, "http")) === null ? null : text;
}

export function clientUrls() {
  return list(clientUrlIn, "use URLs such as http://127.0.0.1:4001, separated by commas");
}

export function allowedOrigins() {
  const read = (text: string) => (text === "*" ? text : originIn(text));
  return list(read, "use * or origins such as https://app.example.com, separated by commas");
}

export function allowedHosts() {
  return list(hostOf, "use names such as quorate.example.com, without a port, and with commas");
}

/** Reads a list with commas. `read` returns null for parts that are wrong. */
function list(read: (part: string) => string | null, must: string) {
  return parsedBy((text): readonly string[] | null => parseList(text, read), must);
}

function hostOf(text: string): string | null {
  const isHost = /^([\w.-]+|\[[\da-fA-F:.]+\])$/.test(text);
  return isHost ? (URL.parse(`http://${text}`)?.hostname ?? null) : null;
}

/** Reads `n1=http://…,n2=…`. */
export function cluster() {
  const must = "use name=url,name=url,… with each name and each URL once";
  return parsedBy((text): ReadonlyMap<NodeId, string> | null => {
    const listed = parseList(text, memberIn);
    const members = new Map(listed);
    return new Set(members.values()).size === listed?.length ? members : null;
  }, must);
}

function memberIn(text: string): readonly [NodeId, string] | null {
  const [, id = "", address = ""] = /^([^=\s]*)\s*=\s*(\S*)$/.exec(text) ?? [];
  const url = originIn(address);
  return isNodeId(id) && url !== null ? [id, url] : null;
}
