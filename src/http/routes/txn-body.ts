/** The schemas of transaction bodies, and their conversion to operations. */
import { z } from "zod";
import type { Compare } from "../../core/kv/commands/compare.ts";
import { LONG_TXN_LENGTH_MAX, type Operation } from "../../core/kv/commands/operation.ts";
import { type KeyRange, prefixRange } from "../../core/kv/mvcc/query.ts";
import { parseKey, parsePrefix, parseValue, validateBody } from "../body.ts";
import { component } from "../openapi/common.ts";
import { leaseId, ttlOrKeep } from "../params.ts";
import { invalidParam } from "../errors.ts";
import { leaseFromOptions } from "./keys.ts";

const number = z.int().nonnegative();
export const encoding = z
  .enum(["utf8", "base64"])
  .describe("the encoding of the text; utf8 by default");
/** `key_encoding` applies to the key, and `encoding` to the value. */
const named = { key: z.string(), key_encoding: encoding.optional() };

const compareSchema = component("Compare", "A condition on one attribute of a key.", {
  ...named,
  op: z.enum(["=", "!=", "<", ">"]).default("="),
  version: number.optional(),
  mod_revision: number.optional(),
  create_revision: number.optional(),
  lease: z.union([z.literal(0), leaseId]).optional(),
  value: z.string().optional(),
  encoding: encoding.optional(),
  exists: z.boolean().optional(),
});

const putSchema = component("PutOperation", "Writes a key.", {
  ...named,
  value: z.string(),
  encoding: encoding.optional(),
  ttl: ttlOrKeep.optional(),
  lease: leaseId.optional(),
  prev: z.boolean().default(false),
});

const getSchema = component("GetOperation", "Reads a key or a prefix.", {
  key: z.string().optional(),
  key_encoding: encoding.optional(),
  prefix: z.string().optional(),
  limit: number.max(1_000).default(0),
  keys_only: z.boolean().default(false),
  count_only: z.boolean().default(false),
});

const deleteSchema = component("DeleteOperation", "Deletes a key.", {
  ...named,
  prev: z.boolean().default(false),
});
const deletePrefixSchema = component("DeletePrefixOperation", "Deletes the keys with a prefix.", {
  prefix: z.string().min(1),
  prev: z.boolean().default(false),
});

/** The fields of an increment, besides its key. */
export const incrementFields = { by: z.int().default(1), initial: z.int().default(0) };

const incrementSchema = component("IncrementOperation", "Adds to a counter.", {
  ...named,
  ...incrementFields,
});

const operationSchema = z
  .union(
    [
      z.strictObject({ put: putSchema }),
      z.strictObject({ get: getSchema }),
      z.strictObject({ delete: deleteSchema }),
      z.strictObject({ delete_prefix: deletePrefixSchema }),
      z.strictObject({ increment: incrementSchema }),
    ],
    "an operation is one of put, get, delete, delete_prefix and increment",
  )
  .meta({ id: "Operation" });

function list<Part extends z.ZodType>(part: Part) {
  const error = ({ input }: { readonly input?: unknown }) =>
    `it has ${(input as unknown[]).length} parts, but the maximum is ${LONG_TXN_LENGTH_MAX}`;
  return z.array(part).max(LONG_TXN_LENGTH_MAX, { error }).default([]);
}

function listsOf<Comparison extends z.ZodType, Item extends z.ZodType>(
  comparison: Comparison,
  operation: Item,
) {
  return z.strictObject({
    compare: list(comparison),
    success: list(operation),
    failure: list(operation),
  });
}

/** The body of `POST /v1/txn`. */
export const txnBody = listsOf(compareSchema, operationSchema).meta({ id: "TxnRequest" });

/** The body without its items. Validating all at once would build an error for each wrong one. */
export const txnOutline = listsOf(z.unknown(), z.unknown());

/** Reads the comparison at `path` in the body. Throws ServiceError. */
export function readCompare(item: unknown, path: readonly PropertyKey[]): Compare {
  return compareFrom(validateBody(compareSchema, item, path));
}

/** Reads the operation at `path` in the body. Throws ServiceError. */
export function readOperation(item: unknown, path: readonly PropertyKey[]): Operation {
  return operationFrom(validateBody(operationSchema, item, path));
}

function compareFrom(given: z.output<typeof compareSchema>): Compare {
  const range = single(given);
  const relation = given.op;
  const { version, mod_revision, create_revision, lease, value, exists } = given;
  const targets = [version, mod_revision, create_revision, lease, value, exists];
  if (targets.filter((target) => target !== undefined).length !== 1) {
    throw invalidParam(
      "a compare names exactly one of version, mod_revision, create_revision, lease, value, exists",
    );
  }
  if (exists !== undefined) {
    if (relation !== "=") throw invalidParam('"exists" is compared with "=" only');
    return { ...range, target: "createRevision", relation: exists ? ">" : "=", number: 0 };
  }
  if (value !== undefined) {
    return { ...range, target: "value", relation, value: parseValue(value, given.encoding) };
  }
  if (version !== undefined) return { ...range, target: "version", relation, number: version };
  if (lease !== undefined) return { ...range, target: "lease", relation, number: lease };
  if (mod_revision !== undefined) {
    return { ...range, target: "modRevision", relation, number: mod_revision };
  }
  return { ...range, target: "createRevision", relation, number: create_revision ?? 0 };
}

function operationFrom(given: z.output<typeof operationSchema>): Operation {
  if ("put" in given) {
    const { value, encoding: of, prev } = given.put;
    const { key } = single(given.put);
    const written = { key, value: parseValue(value, of), lease: leaseFromOptions(given.put) };
    return { type: "put", ...written, returnPrevious: prev };
  }
  if ("get" in given) {
    const { limit, keys_only: keysOnly, count_only: countOnly } = given.get;
    return { type: "get", ...rangeFrom(given.get), limit, keysOnly, countOnly };
  }
  if ("delete" in given) {
    return { type: "delete", ...single(given.delete), returnPrevious: given.delete.prev };
  }
  if ("delete_prefix" in given) {
    const { prefix, prev } = given.delete_prefix;
    return { type: "delete", ...parsePrefixRange(prefix), returnPrevious: prev };
  }
  const { by, initial } = given.increment;
  return { type: "increment", key: single(given.increment).key, by, initial };
}

function rangeFrom({ key, key_encoding, prefix }: z.output<typeof getSchema>): KeyRange {
  if (key !== undefined && prefix === undefined) return single({ key, key_encoding });
  if (prefix !== undefined && key === undefined) return parsePrefixRange(prefix, key_encoding);
  throw invalidParam('a get names either a "key" or a "prefix"');
}

/** The range of all keys with this prefix. */
export function parsePrefixRange(prefix: string, of?: z.output<typeof encoding>): KeyRange {
  return prefixRange(parsePrefix(prefix, of));
}

type Named = z.output<z.ZodObject<typeof named>>;

function single({ key, key_encoding }: Named): KeyRange {
  return { key: parseKey(key, key_encoding) };
}
