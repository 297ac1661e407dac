/** Parsers for arguments and options. They throw InvalidArgumentError, which commander prints. */
import { Argument, InvalidArgumentError, Option } from "commander";
import { TTL_MIN_MS } from "../../client/arguments.ts";
import { parseEndpoint, withScheme } from "../../client/transport/endpoint.ts";
import type { WatchEventKind } from "../../client/index.ts";
import { validateLeaseId } from "../../client/values.ts";
import { normalizeOrigin } from "../../lib/url.nodejs.ts";
import { parseChoice, parseDuration, parseList, UNIT_MS } from "../../lib/parse.ts";

/** Parses a TTL of at most a hundred years. */
export const readTtl = durationParser({ minMs: TTL_MIN_MS, maxMs: 100 * 366 * 86_400_000 });

const KINDS: readonly WatchEventKind[] = ["put", "delete", "expire"];

/** Parses a key or a lock name, which must not be empty. */
export const readName = nonEmptyParser();

/** Returns a parser that refuses an empty text. `advice` is added to the error message. */
export function nonEmptyParser(advice = ""): (text: string) => string {
  return (text) => {
    if (text !== "") return text;
    throw new InvalidArgumentError(`It must not be empty. ${advice}`.trimEnd());
  };
}

/**
 * Wraps the parser of a condition or a selection. Commander keeps only the last value of a repeated
 * option, which would drop the others. The option must have no default.
 */
export function onlyOnce<Value>(
  parse: (text: string) => Value,
): (text: string, earlier: Value | undefined) => Value {
  return (text, earlier) => {
    const value = parse(text);
    if (earlier === undefined || String(earlier) === String(value)) return value;
    throw new InvalidArgumentError("Specify this option only once.");
  };
}

/** Parses a member name. */
export function readMember(text: string): string {
  if (/^[A-Za-z0-9._-]{1,128}$/.test(text)) return text;
  throw new InvalidArgumentError("Use 1-128 characters of A-Z a-z 0-9 . _ -");
}

/** Parses a peer URL. */
export function readUrl(text: string): string {
  const url = normalizeOrigin(text);
  if (url !== null) return url;
  throw new InvalidArgumentError("Use a URL such as http://10.0.0.4:5001.");
}

/** Returns a parser for integers from `min` to `max`. */
export function integerParser(
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): (text: string) => number {
  return (text) => {
    const number = /^-?\d+$/.test(text) ? Number(text) : Number.NaN;
    if (Number.isSafeInteger(number) && number >= min && number <= max) return number;
    const from = min === Number.MIN_SAFE_INTEGER ? "" : ` from ${min}`;
    const to = max === Number.MAX_SAFE_INTEGER ? "" : ` to ${max}`;
    throw new InvalidArgumentError(`Use a whole number${from}${to}.`);
  };
}

/** Parses a lease ID. IDs from 2^53 on, such as etcd's, stay strings to avoid rounding. */
export function readLeaseId(text: string): number | string {
  try {
    return validateLeaseId("id", text);
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    throw new InvalidArgumentError("Use a whole number from 1.");
  }
}

/** Returns a parser from a duration such as `30s` to milliseconds. The default unit is seconds. */
export function durationParser(bounds: {
  readonly minMs: number;
  readonly maxMs: number;
}): (text: string) => number {
  return (text) => {
    const ms = Math.ceil(parseDuration(text, "s") ?? Number.NaN);
    if (Number.isNaN(ms))
      throw new InvalidArgumentError("Use a duration such as 500ms, 30s or 5m.");
    if (ms >= bounds.minMs && ms <= bounds.maxMs) return ms;
    const { minMs, maxMs } = bounds;
    throw new InvalidArgumentError(
      `Use a duration from ${formatExactDuration(minMs)} to ${formatExactDuration(maxMs)}.`,
    );
  };
}

/** Formats a duration in the largest unit that divides it evenly. */
export function formatExactDuration(ms: number): string {
  if (ms === 0) return "0s";
  const units = Object.entries(UNIT_MS).toReversed();
  const [unit, size] = units.find(([, each]) => ms >= each && ms % each === 0) ?? ["ms", 1];
  return `${ms / size}${unit}`;
}

/** Parses a comma-separated list of event types. */
export function readEventKinds(text: string): readonly WatchEventKind[] {
  const kinds = parseList(text, (item) => parseChoice(item, KINDS));
  if (kinds !== null) return kinds;
  throw new InvalidArgumentError("Use put, delete and expire, separated by commas.");
}

export function keyArgument(): Argument {
  return new Argument("<key>").argParser(readName);
}

export function endpointsOption(): Option {
  return new Option("-e, --endpoints <url,…>", "client URLs of the nodes, tried in order")
    .env("QUORATE_ENDPOINTS")
    .default(["127.0.0.1:4001"], "127.0.0.1:4001")
    .argParser(readEndpoints);
}

export function timeoutOption(): Option {
  return new Option("--timeout <time>", "request timeout, including retries")
    .env("QUORATE_TIMEOUT")
    .default(5_000, "5s")
    .argParser(durationParser({ minMs: 1, maxMs: 300_000 }));
}

/** Validates comma-separated endpoints, and returns them unchanged. The scheme is added later. */
export function readEndpoints(text: string): readonly string[] {
  const urls = parseList(text, (url) => url) ?? [text];
  try {
    for (const url of urls) parseEndpoint(withScheme(url, "http"));
    return urls;
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    // A comma in a password divides the URL, so the invalid part may be a part of the password.
    const problem = text.includes("@") ? error.message.replace(/, not .*/s, "") : error.message;
    throw new InvalidArgumentError(`${problem}.`.replace(/^a/, "A"));
  }
}
