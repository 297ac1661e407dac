/** Reads the conditions of a request: ETags and versions. */
import type { IncomingHttpHeaders } from "node:http";
import { ABSENT, type Condition, EXISTS } from "../core/kv/commands/compare.ts";
import { invalidParam } from "./errors.ts";

/** The value of `If-Match` or `If-None-Match`: a mod revision, or `*` for any existing key. */
export type ETagCondition = number | "*" | undefined;

/** Reads both conditions. ETags are mod revisions, which are never used twice. */
export function parseETagConditions(headers: IncomingHttpHeaders): {
  readonly match: ETagCondition;
  readonly noneMatch: ETagCondition;
} {
  return {
    match: readTag("If-Match", headers["if-match"]),
    // If-None-Match uses weak comparison (RFC 9110). Compressing proxies make ETags weak.
    noneMatch: readTag("If-None-Match", headers["if-none-match"]?.replace(/^W\/(?=")/, "")),
  };
}

function readTag(name: string, text: string | undefined): ETagCondition {
  if (text === undefined || text === "*") return text;
  if (text.startsWith("W/")) throw invalidParam(`${name}: weak ETags are not supported`);
  const [, digits] = /^"([1-9]\d{0,15})"$/.exec(text) ?? [];
  const revision = digits === undefined ? Number.NaN : Number(digits);
  if (Number.isSafeInteger(revision)) return revision;
  throw invalidParam(`${name} must be * or one ETag of this server, such as "812", in quotes`);
}

/**
 * The conditions of a write. They are part of its command, and are checked when it is applied.
 * `version` 0: the key must not exist.
 */
export function writeConditions(
  headers: IncomingHttpHeaders,
  version: number | undefined,
): readonly Condition[] {
  const { match, noneMatch } = parseETagConditions(headers);
  const conditions: Condition[] = [];
  if (match === "*") conditions.push(EXISTS);
  else if (match !== undefined) {
    conditions.push({ target: "modRevision", relation: "=", number: match });
  }
  if (noneMatch === "*") conditions.push(ABSENT);
  else if (noneMatch !== undefined) {
    conditions.push({ target: "modRevision", relation: "!=", number: noneMatch });
  }
  if (version !== undefined) {
    conditions.push({ target: "version", relation: "=", number: version });
  }
  return conditions;
}
