/** Parsers for the values of settings. */
import { resolve } from "node:path";
import { z } from "zod";
import { originIn, urlIn } from "../lib/node-url.ts";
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

export function wholeNumber(min: number, max: number) {
  const must = `use a whole number from ${min} to ${max}`;
  const text = z.string().regex(/^\d{1,15}$/, must);
  return text.transform(Number).pipe(z.number().min(min, must).max(max, must));
}

export function filePath() {
  return z
    .string()
    .min(1, "name a file")
    .transform((path) => resolve(path));
}

const UNIT_MS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** Reads a time such as 6h, and leaves it as text: see `durationMs`. */
export function duration() {
  return z.string().regex(/^[1-9]\d{0,4}[smhd]$/, "use a time such as 30m, 6h or 1d");
}

export function durationMs(text: string): number {
  return Number.parseInt(text, 10) * UNIT_MS[text.slice(-1) as keyof typeof UNIT_MS];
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
  return z.enum(["true", "false"], "use true or false").transform((text) => text === "true");
}

/** Reads `host:port`, with IPv6 hosts in brackets. */
export function address() {
  const must = "use host:port, such as 127.0.0.1:4001";
  return z.string().transform((text, context): Address => {
    const [, inBrackets, plain, port] =
      /^(?:\[([0-9a-fA-F:.]+)\]|([^:\s]+)):(\d{1,5})$/.exec(text) ?? [];
    const host = inBrackets ?? plain;
    const number = Number(port);
    if (host !== undefined && number >= 1 && number <= 65_535) return { host, port: number };
    context.addIssue(must);
    return z.NEVER;
  });
}

/** Reads `unix:path`, or else as `address`. */
export function addressOrSocket() {
  return z.string().transform((text, context): Address | SocketFile => {
    const [, path] = /^unix:(?:\/\/)?(.+)$/.exec(text) ?? [];
    if (path !== undefined) return { path };
    const { data } = address().safeParse(text);
    if (data !== undefined) return data;
    context.addIssue("use host:port, such as 127.0.0.1:4001, or unix:path");
    return z.NEVER;
  });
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
  return urlBy(originIn, "use a URL without a path, such as http://127.0.0.1:5001");
}

/** Reads a URL that may have a path, as the node may be behind a proxy. */
export function clientUrl() {
  return urlBy(urlIn, "use a URL such as http://127.0.0.1:4001 or https://kv.example.org/n1");
}

function urlBy(read: (text: string) => string | null, must: string) {
  return z.string().transform((text, context) => {
    const found = read(text);
    if (found !== null) return found;
    context.addIssue(must);
    return z.NEVER;
  });
}

export function clientUrls() {
  return list(urlIn, "use URLs such as http://127.0.0.1:4001, separated by commas");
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
  return z.string().transform((text, context): readonly string[] => {
    const found = text.split(",").map((part) => read(part.trim()));
    const whole = found.filter((each) => each !== null);
    if (whole.length === found.length) return whole;
    context.addIssue(must);
    return z.NEVER;
  });
}

function hostOf(text: string): string | null {
  const isHost = /^([\w.-]+|\[[\da-fA-F:.]+\])$/.test(text);
  return isHost ? (URL.parse(`http://${text}`)?.hostname ?? null) : null;
}

/** Reads `n1=http://…,n2=…`. */
export function cluster() {
  const must = "use name=url,name=url,… with each name and each URL once";
  return z.string().transform((text, context): ReadonlyMap<NodeId, string> => {
    const members = new Map<NodeId, string>();
    const parts = text.split(",");
    for (const part of parts) {
      const [, id = "", address = ""] = /^\s*([^=\s]*)=(\S*)\s*$/.exec(part) ?? [];
      const url = originIn(address);
      if (isNodeId(id) && url !== null) members.set(id, url);
    }
    if (members.size === parts.length && new Set(members.values()).size === parts.length) {
      return members;
    }
    context.addIssue(must);
    return z.NEVER;
  });
}
