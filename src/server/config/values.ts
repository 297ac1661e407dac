/** Parsers for the values of settings. */
import type { Server } from "node:net";
import { resolve } from "node:path";
import { z } from "zod";
import { withScheme } from "../../client/transport/endpoint.ts";
import { formatExactTime } from "../../lib/time.nodejs.ts";
import { parseAbsoluteTime } from "../../lib/time-parts.nodejs.ts";
import { normalizeOrigin, normalizeUrl } from "../../lib/url.nodejs.ts";
import {
  parseBoolean,
  parseChoice,
  parseDuration,
  parseList,
  parseSize,
  UNIT_MS,
} from "../../lib/parse.ts";
import { isNodeId, NODE_ID_RULE, type NodeId } from "../../core/raft/types.ts";
import type { CompactionPolicy } from "../../service/auto-compaction.ts";
import { isCipherSuite } from "./cipher-suites.ts";

/** A TCP listen address. */
export interface Address {
  readonly host: string;
  readonly port: number;
  /** Holds a port that the system has chosen, until the listener takes its socket over. */
  readonly holder?: Server;
}

/** A Unix domain socket. */
export interface SocketFile {
  readonly path: string;
}

/** An address to listen on. `isTls` is null if the operator has given no scheme. */
export type ListenTarget<Where, IsTls = boolean> = Where & { readonly isTls: IsTls };
export type ListenAddress = ListenTarget<Address | SocketFile>;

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

function integerInRange(number: number | null, min: number, max: number): number | null {
  return number !== null && Number.isInteger(number) && number >= min && number <= max
    ? number
    : null;
}

export function wholeNumber(min: number, max: number) {
  const parse = (text: string) =>
    integerInRange(/^\d+$/.test(text) ? Number(text) : null, min, max);
  return parsedBy(parse, `use a whole number from ${min} to ${max}`);
}

/** Reads a size, in bytes. */
export function byteSize(min: number, max: number) {
  const must = `use a whole number from ${min} to ${max}, or such a size with a unit (MB, MiB, GB)`;
  return parsedBy((text) => integerInRange(parseSize(text), min, max), must);
}

/** Reads a duration as a whole number of `unit`, which is also the unit of a bare number. */
export function durationInUnit(unit: "ms" | "s", min: number, max: number) {
  const parse = (text: string) => {
    const ms = parseDuration(text, unit);
    return integerInRange(ms === null ? null : ms / UNIT_MS[unit], min, max);
  };
  return parsedBy(
    parse,
    `use a whole number from ${min} to ${max} (${unit}), or a duration such as 2s`,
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

/** Validates a duration of at least a second, and keeps it as text for `durationMs`. */
export function duration() {
  const parse = (text: string) => (durationMs(text) >= UNIT_MS.s ? text : null);
  return parsedBy(parse, "use a duration such as 30m, 6h or 1d");
}

/** Like `duration`, for an interval of up to a day that 0 disables. */
export function durationOrZero() {
  const parse = (text: string) => {
    const ms = text === "0" ? 0 : durationMs(text);
    return ms === 0 ? "0s" : ms >= UNIT_MS.s && ms <= UNIT_MS.d ? text : null;
  };
  return parsedBy(parse, "use a duration from 1s to 1d, or 0 for never");
}

export function durationMs(text: string): number {
  return parseDuration(text) ?? Number.NaN;
}

/** Parses a directory path or an S3 URL. */
export function backupLocation() {
  const must = "name a directory, or s3://bucket/prefix";
  return z
    .string()
    .regex(/^(s3:\/\/[a-z0-9][a-z0-9.-]+(\/[^?]*)?(\?endpoint=.+)?|(?!\w+:\/\/).+)$/, must)
    .transform((text) => (text.startsWith("s3://") ? text : resolve(text)));
}

type RestorePoint = { readonly revision: number } | { readonly at: Date } | "latest";

/** A setting outlives the moment at which it was written, so a time must be absolute. */
export function restorePoint() {
  const parse = (text: string): RestorePoint | null => {
    if (text === "latest") return text;
    if (/^[1-9]\d{0,15}$/.test(text)) return { revision: Number(text) };
    const time = parseAbsoluteTime(text);
    return time === null ? null : { at: new Date(time) };
  };
  return parsedBy(
    parse,
    "use a time with its date and offset, such as 2026-05-04T14:05:00Z, a revision, or latest",
  );
}

/** Formats a time as an absolute one, so that members that are restored later agree. */
export function formatRestorePoint(to: RestorePoint): string {
  if (to === "latest") return to;
  return "at" in to ? formatExactTime(to.at.getTime()) : String(to.revision);
}

export function clusterIds() {
  const read = (text: string) => (/^(all|none|(etcd-\w+-)?[\da-f]+)$/.test(text) ? text : null);
  return list(read, "use all, none, or cluster ids as in the log or in the names of backups");
}

export function booleanValue() {
  return parsedBy(parseBoolean, "use true or false");
}

/** Reads `host:port`, with IPv6 hosts in brackets. `:port` stands for all IPv4 addresses. */
function parseAddress(text: string): Address | null {
  const [, inBrackets, plain, digits] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^:\s]+))?:(\d{1,5})$/.exec(text) ?? [];
  const port = integerInRange(Number(digits), 0, 65_535);
  return port === null ? null : { host: inBrackets ?? plain ?? "0.0.0.0", port };
}

/** Reads `host:port` or a URL. */
function parseListenPort(text: string): ListenTarget<Address, boolean | null> | null {
  const [, scheme, rest = ""] = /^(?:(https?):\/\/)?(.*?)\/?$/.exec(text) ?? [];
  const where = parseAddress(rest);
  return where && { ...where, isTls: scheme === undefined ? null : scheme === "https" };
}

/** Also reads `unix:path`, `http+unix:path` and `https+unix:path`. */
function parseListenAddress(
  text: string,
): ListenTarget<Address | SocketFile, boolean | null> | null {
  const [, scheme, path] = /^(?:(https?)\+)?unix:(?:\/\/)?(.+)$/.exec(text) ?? [];
  if (path === undefined) return parseListenPort(text);
  return { path, isTls: scheme === undefined ? null : scheme === "https" };
}

export function listenPorts() {
  return list(parseListenPort, "use host:port, such as 127.0.0.1:5001");
}

export function listenAddresses() {
  // The path of a single socket may contain commas.
  const parse = (
    text: string,
  ): readonly ListenTarget<Address | SocketFile, boolean | null>[] | null => {
    const whole = /^unix:[^:]+$/.test(text) ? parseListenAddress(text) : null;
    return whole === null ? parseList(text, parseListenAddress) : [whole];
  };
  return parsedBy(parse, "use host:port, such as 127.0.0.1:4001, or unix:path");
}

/**
 * Formats a listen address. The scheme is included only if it differs from the default, `usual`.
 */
export function formatListenAddress(
  where: ListenAddress,
  usual: { readonly isTls: boolean },
): string {
  const scheme = `${where.isTls ? "https" : "http"}${"path" in where ? "+" : "://"}`;
  return `${where.isTls === usual.isTls ? "" : scheme}${formatAddress(where)}`;
}

export function formatAddress(where: Address | SocketFile): string {
  if ("path" in where) return `unix:${where.path}`;
  const { host, port } = where;
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** Treats a Unix socket as a loopback address. */
export function asAddress(where: Address | SocketFile): Address {
  return "path" in where ? { host: "localhost", port: 0 } : where;
}

export { isLoopback } from "../../client/transport/endpoint.ts";

/** Reads URLs without a path. */
export function peerUrls() {
  return list(normalizeOrigin, "use URLs without a path, such as http://127.0.0.1:5001");
}

/** A URL without a scheme stays as it is: config.ts adds the scheme that the TLS settings imply. */
function parseClientUrl(text: string): string | null {
  return normalizeUrl(withScheme(text, "http")) === null ? null : text;
}

/** Reads URLs that may have a path, as a node may be behind a proxy. */
export function clientUrls() {
  const parse = (text: string): readonly string[] | null => {
    // The path of a single URL may contain commas.
    const isSingle = /^https?:\/\/[^,/]+\/[^,:][^:]*[^,:]$/.test(text);
    return isSingle && parseClientUrl(text) !== null ? [text] : parseList(text, parseClientUrl);
  };
  return parsedBy(parse, "use URLs such as http://127.0.0.1:4001, separated by commas");
}

export function allowedOrigins() {
  const read = (text: string) => (text === "*" ? text : normalizeOrigin(text));
  return list(read, "use * or origins such as https://app.example.com, separated by commas");
}

export function allowedHosts() {
  const read = (text: string) => (text === "*" ? text : hostOf(text));
  return list(read, "use names such as quorate.example.com, without a port, separated by commas");
}

export function stringList() {
  return list((text) => text, "give one or more values, separated by commas");
}

export function cipherSuites() {
  const must = "use names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, separated by commas";
  return list((name) => (isCipherSuite(name) ? name : null), must);
}

/** Reads `periodic:8h` or `revision:1000`. */
export function compactionPolicy() {
  const parse = (text: string): CompactionPolicy | null => {
    const [, mode, amount = ""] = /^(periodic|revision):(.+)$/.exec(text) ?? [];
    const isCount = mode === "revision" && /^\d+$/.test(amount);
    const keep = mode === "periodic" ? parseDuration(amount) : isCount ? Number(amount) : null;
    if (keep === null || keep <= 0) return null;
    return { mode: isCount ? "revision" : "periodic", keep };
  };
  return parsedBy(parse, "use periodic:<time> or revision:<count>, such as periodic:8h");
}

export function formatCompactionPolicy({ mode, keep }: CompactionPolicy): string {
  return `${mode}:${keep}${mode === "periodic" ? "ms" : ""}`;
}

/** Parses a comma-separated list. `read` returns null for an invalid item. */
function list<T>(read: (part: string) => T | null, must: string) {
  return parsedBy((text): readonly T[] | null => parseList(text, read), must);
}

/** Normalizes a host name or IP address. Returns null if it is invalid or has a port. */
export function hostOf(text: string): string | null {
  const isHost = /^([\w.-]+|\[[\da-fA-F:.]+\])$/.test(text);
  return isHost ? (URL.parse(`http://${text}`)?.hostname ?? null) : null;
}

/** Reads `n1=http://…,n2=…`. */
export function memberUrls() {
  const must = "use name=url,name=url,… with each name and each URL once";
  return parsedBy((text): ReadonlyMap<NodeId, string> | null => {
    const listed = parseList(text, parseMember);
    const members = new Map(listed);
    return new Set(members.values()).size === listed?.length ? members : null;
  }, must);
}

function parseMember(text: string): readonly [NodeId, string] | null {
  const [, id = "", address = ""] = /^([^=\s]*)\s*=\s*(\S*)$/.exec(text) ?? [];
  const url = normalizeOrigin(address);
  return isNodeId(id) && url !== null ? [id, url] : null;
}
