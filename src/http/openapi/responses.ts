/**
 * The schemas of response bodies for the OpenAPI document. Tests check every response of the server
 * against them, so they are strict.
 */
import { z } from "zod";
import { component } from "./parts.ts";

const revision = z
  .int()
  .nonnegative()
  .describe("of the store: one more with each write that changes something");
const encoding = z.enum(["utf8", "base64"]).describe("base64 where the bytes are no text");
const metadata = {
  version: z.int().min(1).describe("1 when the key is created, then 2, 3, …"),
  create_revision: revision,
  mod_revision: revision,
};
const leaseId = z
  .union([z.int().min(1), z.string()])
  .describe("the id of a lease; a text from 2^53 on, as programs round such numbers");
const expiry = {
  lease: leaseId.optional(),
  ttl_ms: z.int().nonnegative().optional().describe("for how long it still lives"),
};
const named = {
  key: z.string(),
  key_encoding: z.literal("base64").optional(),
};

export const simpleValue = component(
  "SimpleValue",
  "A value and nothing else; the headers say the rest.",
  { value: z.string() },
);

export const keyValue = component(
  "KeyValue",
  "A key with its value, and all that is known of it.",
  { ...named, value: z.string(), encoding, ...metadata, ...expiry },
);

const keyItem = component("KeyItem", "A key of a list; keys_only leaves its value out.", {
  ...named,
  value: z.string().optional(),
  encoding: encoding.optional(),
  ...metadata,
  ...expiry,
});

export const putResult = component(
  "PutResult",
  "What the key is now, and with prev what it was: null where it is new.",
  { key: z.string(), ...metadata, ...expiry, prev: keyValue.nullable().optional() },
);

const deleted = z.int().nonnegative().describe("how many keys are gone");

export const deleteResult = component("DeleteResult", "What is gone, and at which revision.", {
  deleted,
  revision,
  prev: keyValue.nullable().optional(),
});

export const counter = component("Counter", "A counter after it has counted.", {
  value: z.int(),
  ...metadata,
});

export const list = component("List", "Keys in bytewise order, as they were at one revision.", {
  items: z.array(keyItem),
  prefixes: z.array(
    z.union([z.string(), z.strictObject({ key: z.string(), encoding: z.literal("base64") })]),
  ),
  cursor: z.string().nullable().describe("for the next page; null: this is the last one"),
  revision,
  count: z
    .int()
    .nonnegative()
    .nullable()
    .describe("null where there are more pages: ask with count_only"),
});

export const batch = component("Batch", "Keys in the order of the request; null: not there.", {
  items: z.array(keyValue.nullable()),
  revision,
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
          more: z.boolean().describe("there are more than these items"),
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
  .meta({ id: "OperationResult", description: "What became of one operation." });

export const txnResult = component(
  "TxnResult",
  "Which list was done, and what became of each in it.",
  { succeeded: z.boolean(), revision, results: z.array(operationResult) },
);

const leaseFields = {
  id: leaseId,
  ttl_ms: z.int().describe("for how long it was granted"),
  deadline_ms: z.int().nonnegative().describe("in how many ms it ends"),
};

export const lease = component(
  "Lease",
  "A lease: its keys live as long as it is renewed.",
  leaseFields,
);

const cursor = z.string().nullable().describe("for the next page; null: this is the last one");

export const leaseList = component("LeaseList", "Leases in the order of their ids.", {
  items: z.array(lease),
  cursor,
});

export const leaseWithKeys = component(
  "LeaseWithKeys",
  "A lease, and its keys where they are asked for.",
  {
    ...leaseFields,
    keys: z
      .array(
        z.union([
          z.string(),
          z.strictObject({ key: z.string(), key_encoding: z.literal("base64") }),
        ]),
      )
      .optional(),
    cursor: z
      .string()
      .nullable()
      .optional()
      .describe("beside the keys: for those that come next; null: these were the last"),
  },
);

export const lock = component("Lock", "A lock that is held, with its fencing token.", {
  token: z.int().min(1).describe("greater than that of any earlier holder"),
  owner: z.string(),
  key: z.string().describe("to compare in the transactions that it guards"),
});

export const lockState = component("LockState", "Who holds a lock, and how many wait for it.", {
  name: z.string(),
  holder: lock.nullable(),
  waiting: z.int().nonnegative().describe("how many wait for it"),
});

export const lockList = component("LockList", "Locks that somebody holds or waits for.", {
  items: z.array(lockState),
  cursor,
});

export const released = component("Released", "Whether the lock was held under this token.", {
  released: z.boolean().describe("false: it was not held so"),
});

export const compacted = component("Compacted", "What is left of the history.", {
  compact_revision: z.int().describe("the oldest revision that can be read"),
  revision,
});

export const savedSnapshot = component("SavedSnapshot", "A snapshot on the disk of the node.", {
  index: z.int().min(1).describe("up to which entry of the log it reaches"),
  bytes: z.int().min(1).describe("how long its file is"),
});

export const contentHash = component(
  "ContentHash",
  "A number for all that is there at a revision.",
  {
    revision,
    hash: z
      .string()
      .regex(/^[0-9a-f]{64}$/)
      .describe("the same on every node that has the same keys at this revision"),
    compact_revision: z.int().nonnegative().describe("the oldest that can be read"),
  },
);

/** The data of events of a watch, but for errors. */
export const watchEvent = z
  .union([
    z.strictObject({
      ...named,
      value: z.string(),
      encoding,
      ...metadata,
      prev: z.unknown().optional().describe("with prev=true: what the key was"),
    }),
    z.strictObject({ ...named, mod_revision: revision, prev: z.unknown().optional() }),
    z.strictObject({ revision }),
  ])
  .meta({
    id: "WatchEvent",
    description: "The data of a put; of a delete or expire; of progress.",
  });
