/**
 * The schemas of response bodies for the OpenAPI document. Tests check every response of the server
 * against them, so they are strict.
 */
import { z } from "zod";
import { component } from "./common.ts";

export const revision = z
  .int()
  .nonnegative()
  .describe("the store's revision, which increases by one with each write that changes data");
export const encoding = z
  .enum(["utf8", "base64"])
  .describe("base64 if the bytes are not valid text");
export const metadata = {
  version: z.int().min(1).describe("1 when the key is created, then 2, 3, …"),
  create_revision: revision,
  mod_revision: revision,
};
const leaseId = z
  .union([z.int().min(1), z.string().regex(/^[1-9]\d{15,19}$/)])
  .describe("the id of a lease; a string from 2^53 on, because JSON parsers round such numbers")
  .meta({ id: "LeaseId" });
const expiry = {
  lease: leaseId.optional(),
  ttl_ms: z
    .int()
    .nonnegative()
    .optional()
    .describe("the remaining TTL; with lease_ended, what would remain had the key not changed"),
  lease_ended: z.literal(true).optional().describe("this past version's lease or TTL has ended"),
};
const cursor = z
  .string()
  .nullable()
  .describe("the cursor for the next page; null on the last page");
export const named = {
  key: z.string(),
  key_encoding: z.literal("base64").optional(),
};

export const simpleValue = component(
  "SimpleValue",
  "A value only; its metadata is in the headers.",
  { value: z.string() },
);

export const keyValue = component("KeyValue", "A key with its value and metadata.", {
  ...named,
  value: z.string(),
  encoding,
  ...metadata,
  ...expiry,
});

const keyItem = component("KeyItem", "A key in a list; keys_only omits its value.", {
  ...named,
  value: z.string().optional(),
  encoding: encoding.optional(),
  ...metadata,
  ...expiry,
});

const omission = {
  values_omitted: z
    .literal(true)
    .optional()
    .describe("this repeated write lacks prev and items, because their history is compacted"),
};

export const putResult = component(
  "PutResult",
  "The key after the write. With prev, also its previous state: null if it is new.",
  { key: z.string(), ...metadata, ...expiry, prev: keyValue.nullable().optional(), ...omission },
);

const deleted = z.int().nonnegative().describe("the number of deleted keys");

export const deleteResult = component("DeleteResult", "The result of a delete, and its revision.", {
  deleted,
  revision,
  prev: keyValue.nullable().optional(),
  ...omission,
});

export const counter = component("Counter", "A counter after the increment.", {
  value: z.int(),
  ...metadata,
});

export const list = component("KeyList", "Keys in bytewise order, at one revision.", {
  items: z.array(keyItem),
  prefixes: z.array(
    z.union([z.string(), z.strictObject({ key: z.string(), encoding: z.literal("base64") })]),
  ),
  cursor,
  revision,
  count: z.int().nonnegative().nullable().describe("null if there are more pages: use count_only"),
});

export const batch = component("Batch", "Keys in request order; null if a key does not exist.", {
  items: z.array(keyValue.nullable()),
  revision,
});

const time = z.iso.datetime().nullable().describe("null if the revision has no known time");

export const historySince = z.iso
  .datetime()
  .nullable()
  .describe("the earliest time that `at` accepts; null until all members record times");

export const history = component("History", "A revision with its time, and the history's reach.", {
  revision: revision.describe("the revision that a parameter selects, or the current one"),
  time,
  current_revision: revision,
  oldest_revision: revision.describe("the oldest revision that can be read"),
  history_since: historySince,
  times: z.array(z.strictObject({ revision, time }).meta({ id: "RevisionTime" })),
});

/** Each object has a name: some client generators fail on nested objects without one. */
const operationResult = z
  .union([
    z.strictObject({
      put: z.strictObject({ ...metadata, prev: keyValue.optional() }).meta({ id: "PutOutcome" }),
    }),
    z.strictObject({
      get: z
        .strictObject({
          items: z.array(keyItem),
          count: z.int().nonnegative(),
          more: z.boolean().describe("there are more items than were returned"),
        })
        .meta({ id: "GetOutcome" }),
    }),
    z.strictObject({
      delete: z
        .strictObject({ deleted, prev: z.array(keyValue).optional() })
        .meta({ id: "DeleteOutcome" }),
    }),
    z.strictObject({ increment: counter }),
  ])
  .meta({ id: "OperationResult", description: "The result of one operation." });

export const txnResult = component(
  "TxnResult",
  "Which branch ran, and the result of each operation.",
  { succeeded: z.boolean(), revision, results: z.array(operationResult), ...omission },
);

const leaseFields = {
  id: leaseId,
  ttl_ms: z.int().describe("the granted TTL"),
  deadline_ms: z.int().nonnegative().describe("the milliseconds until it expires"),
};

export const lease = component(
  "Lease",
  "A lease: its keys exist as long as it is renewed.",
  leaseFields,
);

export const leaseList = component("LeaseList", "Leases, sorted by id.", {
  items: z.array(lease),
  cursor,
});

export const leaseWithKeys = component("LeaseWithKeys", "A lease, and its keys if requested.", {
  ...leaseFields,
  keys: z
    .array(
      z.union([z.string(), z.strictObject({ key: z.string(), key_encoding: z.literal("base64") })]),
    )
    .optional(),
  cursor: z
    .string()
    .nullable()
    .optional()
    .describe("with keys: the cursor for the next page; null on the last page"),
});

export const lock = component("Lock", "A held lock, with its fencing token.", {
  token: z.int().min(1).describe("greater than that of any earlier holder"),
  owner: z.string(),
  key: z.string().describe("a compare for the transactions that the lock guards"),
  since: z.string().optional().describe("in reads: when it was acquired, if the history has that"),
});

export const lockState = component("LockState", "A lock's holder and number of waiters.", {
  name: z.string(),
  holder: lock.nullable(),
  waiting: z.int().nonnegative().describe("the number of waiters"),
});

export const lockList = component("LockList", "Locks that have a holder or waiters.", {
  items: z.array(lockState),
  cursor,
});

export const released = component("Released", "Whether the lock was held with this token.", {
  released: z.boolean().describe("false: it was not held with this token"),
});

export const compacted = component("Compacted", "The result of a compaction.", {
  compact_revision: z.int().describe("the oldest revision that can be read"),
  revision,
});

export const savedSnapshot = component("SavedSnapshot", "A snapshot on the node's disk.", {
  index: z.int().min(1).describe("the index of the last log entry that it includes"),
  bytes: z.int().min(1).describe("the size of its file"),
});

export const contentHash = component("ContentHash", "A hash of the keyspace at a revision.", {
  revision,
  hash: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .describe("the same on every node that has the same keys at this revision"),
  compact_revision: z.int().nonnegative().describe("the oldest revision that can be read"),
});
