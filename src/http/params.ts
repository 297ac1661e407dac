/** Schemas of parameters and fields, and the parameters that many routes share. */
import { z } from "zod";
import { keyOf } from "../kv/mvcc/key.ts";
import { uint64Of } from "../lib/bytes.ts";
import { parseBoolean, parseDuration } from "../lib/parse.ts";
import { TIMEOUT_MAX_MS } from "../lib/timeouts.ts";
import { LIST_ENTRIES_MAX, WAIT_MAX_MS } from "./limits.ts";

/** `name`, `name=true` or `name=false`. */
export function flag() {
  return z
    .string()
    .refine((text) => text === "" || parseBoolean(text) !== null, "use true or false")
    .optional()
    .transform((text) => text === "" || parseBoolean(text ?? "") === true)
    .meta({
      override: ({ jsonSchema }: { readonly jsonSchema: { type?: unknown } }) => {
        jsonSchema.type = "boolean";
      },
    });
}

/** A whole number, such as a revision. `bounds` limit it. */
export function wholeNumber(bounds?: { readonly min: number; readonly max: number }) {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = bounds ?? {};
  const must =
    bounds === undefined ? "use a whole number" : `use a whole number from ${min} to ${max}`;
  return z
    .string()
    .regex(/^\d{1,16}$/, must)
    .transform(Number)
    .refine((number) => number >= min && number <= max, must)
    .describe(bounds === undefined ? "a whole number" : `from ${min} to ${max}`);
}

/** A key or a part of one, of at least so many bytes. */
export function keyText({ bytesMin = 0 } = {}) {
  return z
    .string()
    .transform((given) => keyOf(Buffer.from(given, "utf8")))
    .refine((key) => key.length >= bytesMin, "it must not be empty")
    .describe(bytesMin > 0 ? "a non-empty string" : "a text");
}

/** A time such as `500ms`, `2.5s` or `1m`, in milliseconds. */
export function duration(bounds: { readonly minMs: number; readonly maxMs: number }) {
  const { minMs, maxMs } = bounds;
  const must = `use a duration such as 500ms or 5s, from ${minMs} to ${maxMs} ms`;
  return z
    .string()
    .transform((text) => parseDuration(text) ?? Number.NaN)
    .refine((ms) => ms >= minMs && ms <= maxMs, must)
    .describe(`a duration such as 500ms, 2.5s or 1m, from ${minMs} to ${maxMs} ms`);
}

/** The leader checks for expired leases several times within this. */
const TTL_MIN_MS = 100;
/** A hundred years. */
const TTL_MAX_MS = 100 * 366 * 24 * 3_600_000;
const TTL_MUST = "use a number of seconds, from 0.1 to a hundred years";

/** A time to live in seconds, decimals allowed; in milliseconds. */
export const ttl = z
  .union([z.number(), z.string().regex(/^\d{1,10}(\.\d{1,9})?$/, TTL_MUST)], TTL_MUST)
  .transform((seconds) => Math.ceil(Number(seconds) * 1_000))
  .refine((ms) => ms >= TTL_MIN_MS && ms <= TTL_MAX_MS, TTL_MUST)
  .describe("a number of seconds, which may be fractional, from 0.1 s to a hundred years");

/** A `ttl`, or `keep` for the present lease of the key. */
export const ttlOrKeep = z.union([z.literal("keep"), ttl], TTL_MUST);

const LEASE_MUST = "use a lease id, which is a positive whole number";

/** The id of a lease in a path or a parameter. */
export const leaseIdText = z
  .string()
  .regex(/^[1-9]\d{0,19}$/, LEASE_MUST)
  .transform((digits) => uint64Of(BigInt(digits)))
  .refine((id) => id < 1n << 64n, LEASE_MUST)
  .describe("the id of a lease");

/** The id of a lease in a body: a text from 2^53 on, as most programs round such numbers. */
export const leaseId = z
  .union([z.int().min(1), leaseIdText.refine((id) => typeof id === "bigint")], LEASE_MUST)
  .describe("the id of a lease; a string of digits from 2^53 on");

/** Parameters of every request that takes time. */
export const anyParams = {
  timeout: duration({ minMs: 1, maxMs: TIMEOUT_MAX_MS }).optional(),
};

/** Parameters of every read of keys. */
export const readParams = {
  ...anyParams,
  consistency: z
    .enum(["linearizable", "lease", "stale"], "use linearizable, lease or stale")
    .optional(),
  max_stale: duration({ minMs: 0, maxMs: 86_400_000 }).optional(),
  min_revision: wholeNumber().optional(),
};

/** Parameters of a read that may wait for a change. */
export const waitParams = {
  wait: duration({ minMs: 0, maxMs: WAIT_MAX_MS }).optional(),
  since: wholeNumber().optional(),
};

/** Parameters of the delete of a key. */
export const deleteParams = { ...anyParams, version: wholeNumber().optional() };

/** Parameters of a write of a key. */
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
