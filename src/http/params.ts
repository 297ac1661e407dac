/** Schemas of parameters and fields, and the parameters that many routes share. */
import { z } from "zod";
import { keyFromBytes } from "../core/kv/mvcc/key.ts";
import { uint64Of } from "../lib/bytes.ts";
import { parseBoolean, parseDuration } from "../lib/parse.ts";
import { parseTime } from "../lib/time.nodejs.ts";
import { TIMEOUT_MAX_MS } from "../lib/timeouts.ts";
import { LIST_ENTRIES_MAX, WAIT_MAX_MS } from "./limits.ts";

/** Replaces a schema in the OpenAPI document, where the parser's own input would say too little. */
function documentedAs(schema: object): z.GlobalMeta {
  return { "x-documented-as": schema };
}

/** `name`, `name=true` or `name=false`. */
export function flag() {
  return z
    .string()
    .refine((text) => text === "" || parseBoolean(text) !== null, "use true or false")
    .optional()
    .transform((text) => text === "" || parseBoolean(text ?? "") === true)
    .meta(documentedAs({ type: "boolean" }));
}

/** A non-negative integer, such as a revision, optionally within `bounds`. */
export function wholeNumber(bounds?: { readonly min: number; readonly max: number }) {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = bounds ?? {};
  const message =
    bounds === undefined ? "use a whole number" : `use a whole number from ${min} to ${max}`;
  return z
    .string()
    .regex(/^\d{1,16}$/, message)
    .transform(Number)
    .refine((number) => number >= min && number <= max, message)
    .meta(documentedAs({ type: "integer", minimum: min, maximum: max }));
}

/** A key or a key prefix of at least `bytesMin` bytes. */
export function keyText({ bytesMin = 0 } = {}) {
  return z
    .string()
    .transform((given) => keyFromBytes(Buffer.from(given, "utf8")))
    .refine((key) => key.length >= bytesMin, "it must not be empty")
    .describe(bytesMin > 0 ? "a non-empty string" : "a text");
}

/** A duration such as `500ms`, `2.5s` or `1m`, parsed to milliseconds. */
export function duration(bounds: { readonly minMs: number; readonly maxMs: number }) {
  const { minMs, maxMs } = bounds;
  const message = `use a duration such as 500ms or 5s, from ${minMs} to ${maxMs} ms`;
  return z
    .string()
    .transform((text) => parseDuration(text) ?? Number.NaN)
    .refine((ms) => ms >= minMs && ms <= maxMs, message)
    .meta({
      description: `a duration such as 500ms, 2.5s or 1m, from ${minMs} to ${maxMs} ms`,
      "x-duration": bounds,
    });
}

/** Several times the interval at which the leader checks for expired leases. */
const TTL_MIN_MS = 100;
/** A hundred years. */
const TTL_MAX_MS = 100 * 366 * 24 * 3_600_000;
const TTL_MESSAGE = "use a number of seconds, from 0.1 to a hundred years";

/** A TTL in seconds, which may be fractional, parsed to milliseconds. */
export const ttl = z
  .union([z.number(), z.string().regex(/^\d{1,10}(\.\d{1,9})?$/, TTL_MESSAGE)], TTL_MESSAGE)
  .transform((seconds) => Math.ceil(Number(seconds) * 1_000))
  .refine((ms) => ms >= TTL_MIN_MS && ms <= TTL_MAX_MS, TTL_MESSAGE)
  .meta(documentedAs({ type: "number", minimum: TTL_MIN_MS / 1_000, maximum: TTL_MAX_MS / 1_000 }))
  .describe("a number of seconds, which may be fractional, from 0.1 s to a hundred years");

/** A TTL, or `keep` to keep the key's current lease. */
export const ttlOrKeep = z.union([z.literal("keep"), ttl], TTL_MESSAGE).meta({ id: "TtlOrKeep" });

const LEASE_MESSAGE = "use a lease id, which is a positive whole number";

/** The id of a lease in a path or a parameter. */
export const leaseIdText = z
  .string()
  .regex(/^[1-9]\d{0,19}$/, LEASE_MESSAGE)
  .transform((digits) => uint64Of(BigInt(digits)))
  .refine((id) => id < 1n << 64n, LEASE_MESSAGE)
  .describe("the id of a lease");

const largeLeaseId = leaseIdText.refine(
  (id) => typeof id === "bigint",
  "write an id below 2^53 as a number, without quotes",
);

/** A lease id in a body. Ids from 2^53 on are strings, because JSON parsers round them. */
export const leaseId = z
  .union([z.int().min(1), largeLeaseId], LEASE_MESSAGE)
  .meta(documentedAs({ $ref: "#/components/schemas/LeaseId" }));

/** Parameters of every request that has a timeout. */
export const commonParams = {
  timeout: duration({ minMs: 1, maxMs: TIMEOUT_MAX_MS }).optional(),
};

/** Parameters of every read of keys. */
export const readParams = {
  ...commonParams,
  consistency: z
    .enum(["linearizable", "lease", "stale"], "use linearizable, lease or stale")
    .optional(),
  max_stale: duration({ minMs: 0, maxMs: 86_400_000 }).optional(),
  min_revision: wholeNumber().optional(),
};

const TIME_MESSAGE = "use an RFC 3339 time with its zone, such as 2026-05-04T14:05:00Z";

/** Parameters of a read of the past. `at` is parsed to Unix milliseconds. */
export const pastParams = {
  revision: wholeNumber().optional(),
  at: z
    .string()
    .transform((text) => parseTime(text) ?? Number.NaN)
    .refine((time) => !Number.isNaN(time), TIME_MESSAGE)
    .describe("an RFC 3339 time")
    .optional(),
};

/** Parameters of a read that may wait for a change. */
export const waitParams = {
  wait: duration({ minMs: 0, maxMs: WAIT_MAX_MS }).optional(),
  since: wholeNumber().optional(),
};

/** Parameters for deleting a key. */
export const deleteParams = { ...commonParams, version: wholeNumber().optional() };

/** Parameters for writing a key. */
export const writeParams = {
  ...deleteParams,
  ttl: ttlOrKeep.optional(),
  lease: leaseIdText.optional(),
};

/** Parameters that select a page of a list. */
export const pageParams = {
  limit: wholeNumber({ min: 1, max: LIST_ENTRIES_MAX }).optional(),
  cursor: z.string().optional(),
};
