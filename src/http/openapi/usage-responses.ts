/** OpenAPI schemas for the responses about usage, traffic and prefix quotas. */
import { z } from "zod";
import { component } from "./common.ts";

const count = z.int().nonnegative();
const base64 = z.literal("base64").optional().describe("the prefix is not valid UTF-8");
const named = { prefix: z.string(), key_encoding: base64 };
const child = { ...named, is_key: z.boolean().describe("a single key instead of a prefix") };
const live = { keys: count, bytes: count.describe("keys, values and 128 bytes for each key") };
const sizes = { ...live, history_bytes: count.describe("old versions and deleted keys") };

export const usage = component("Usage", "The totals of a prefix, and its largest children.", {
  revision: count,
  ...sizes,
  children: z.array(z.strictObject({ ...child, ...sizes })).describe("the most live bytes first"),
  omitted: count.describe("the number of children beyond the limit, which are the smallest"),
});

export const top = component("Top", "The requests of the last minute, on all members.", {
  window_ms: count,
  rows: z
    .array(
      z.strictObject({
        prefix: z.string().optional().describe("with by=prefix; empty: all other keys"),
        key_encoding: base64,
        client: z.string().optional().describe("with by=client: the address; empty: all others"),
        user: z.string().optional().describe("shown only to root"),
        requests: count,
        reads: count,
        writes: count,
        bytes: count.describe("of keys and values"),
        read_bytes: count,
        written_bytes: count,
      }),
    )
    .describe("the most requests first"),
  missing: z.array(z.string()).describe("members that did not respond"),
});

export const quotas = component("Quotas", "The prefix quotas, sorted by prefix.", {
  cluster: z
    .strictObject({
      free_bytes: z.int().nullable().describe("may be negative; null while no put is accepted"),
      counts_history: z.boolean().describe("old versions and deleted keys count too"),
      key_bytes: count.describe("what a key counts besides its name and value"),
      lease_bytes: count.describe("what a lease or a TTL counts"),
    })
    .describe("the room in the quota of the whole cluster"),
  quotas: z.array(
    z.strictObject({
      ...named,
      each_child: z.boolean(),
      max_bytes: count.nullable(),
      max_keys: count.nullable(),
      ...live,
      used: z.number().nonnegative().describe("the used share of the tighter limit; may exceed 1"),
      fullest: z
        .strictObject(child)
        .nullable()
        .describe("with each_child: the child that the figures describe, if you may read it"),
    }),
  ),
});

export const quotaChange = component("QuotaChange", "The result of a change of quotas.", {
  deleted: count.describe("the number of deleted quotas"),
});
