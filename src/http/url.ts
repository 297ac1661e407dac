/** Reads the URL of a request: its path, key and parameters. */
import { isUtf8 } from "node:buffer";
import type { FastifyRequest } from "fastify";
import { z } from "zod";
import { type Key, keyFromBytes } from "../core/kv/mvcc/key.ts";
import { ServiceError } from "../net/request/errors.ts";
import { invalidParam, noRoute } from "./errors.ts";
import { PATH_KEY_BYTES_MAX } from "./limits.ts";

/** Returns the path and query, neither decoded nor normalized. */
export function urlOf({ raw }: FastifyRequest): string {
  return raw.url ?? "/"; // Always set on a server's requests.
}

/** The path without the query. */
export function pathOf(url: string): string {
  const query = url.indexOf("?");
  return query === -1 ? url : url.slice(0, query);
}

/** A path that needs no decoding. */
const PLAIN = /^[!-$&-~]+$/;

/**
 * Reads the key from a path, after `prefix`. One slash at the end is not part of the key. Escapes
 * are decoded, so `%2F` is a slash in the key. Keys are not file paths: `..` and `//` have no
 * special meaning. Throws ServiceError if there is no valid key.
 */
export function keyFromPath(path: string, prefix: string): Key {
  if (!path.startsWith(prefix)) throw noRoute();
  const end = path.endsWith("/") && path.length > prefix.length ? path.length - 1 : path.length;
  const text = path.slice(prefix.length, end);
  const key = PLAIN.test(text) ? (text as Key) : keyFromBytes(unescaped(text));
  if (key.length === 0)
    throw new ServiceError("INVALID_KEY", "the key is empty: GET /v1/kv lists keys");
  if (key.length > PATH_KEY_BYTES_MAX) {
    const most = `a key in a path has at most ${PATH_KEY_BYTES_MAX} bytes`;
    throw new ServiceError("KEY_TOO_LONG", `${most}, and this one has ${key.length}`);
  }
  return key;
}

/** Decodes percent-escapes to bytes. All other characters of a URL are ASCII. */
function unescaped(text: string): Uint8Array {
  if (/%(?![0-9a-f]{2})/i.test(text))
    throw invalidPathKey("a % must be followed by two hex digits");
  const byteOf = (_: string, digits: string) => String.fromCharCode(Number.parseInt(digits, 16));
  const key = Buffer.from(text.replace(/%(..)/g, byteOf), "latin1");
  if (!isUtf8(key)) throw invalidPathKey("it is not UTF-8");
  return key;
}

function invalidPathKey(why: string): ServiceError {
  return new ServiceError("INVALID_KEY", `the key in the path is invalid: ${why}`);
}

/**
 * Reads the parameters of a URL. Refuses unknown and repeated ones, so that a misspelled condition
 * is not ignored. Throws ServiceError INVALID_PARAM.
 */
export function parseQuery<Schema extends z.ZodObject>(
  url: string,
  schema: Schema,
): z.output<Schema> {
  const mark = url.indexOf("?");
  const result = schema.safeParse(mark === -1 ? {} : split(url.slice(mark + 1)));
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  if (issue?.code === "unrecognized_keys") {
    throw invalidParam(`unknown parameter ${issue.keys.map((name) => `"${name}"`).join(", ")}`);
  }
  throw invalidParam(`the parameter "${issue?.path.join(".")}" is invalid: ${issue?.message}`);
}

function split(query: string): Readonly<Record<string, string>> {
  const given = new Map<string, string>();
  for (const part of query.split("&")) {
    if (part === "") continue;
    const equals = part.indexOf("=");
    const name = decode(equals === -1 ? part : part.slice(0, equals));
    if (given.has(name)) throw invalidParam(`the parameter "${name}" is given twice`);
    given.set(name, equals === -1 ? "" : decode(part.slice(equals + 1)));
  }
  return Object.fromEntries(given);
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    throw invalidParam("the query has an invalid percent-encoding");
  }
}
