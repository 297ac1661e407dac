/** OpenAPI schemas for the status and the version of a node. */
import { z } from "zod";
import { component } from "./common.ts";
import { historySince } from "./responses.ts";

const count = z.int().nonnegative();

export const status = component("Status", "The status of the node.", {
  name: z.string(),
  client_url: z.string(),
  version: z.string(),
  role: z.string().describe("the Raft role, such as leader, follower or candidate"),
  term: count,
  leader: z.string().nullable(),
  leader_url: z.string().nullable(),
  last_contact_ms: count.nullable(),
  in_doubt: z.boolean(),
  disk_hangs: z.boolean(),
  revision: count,
  compact_revision: count,
  keys: count,
  key_bytes: count,
  history_bytes: count,
  history_since: historySince,
  space: z.strictObject({
    used: count.describe("the bytes that count towards the quota"),
    used_by: z
      .strictObject({
        keys: count,
        history: count.describe("0 unless the history counts towards the quota"),
        leases: count.describe("including the TTLs of keys"),
        users: count.describe("users, roles and tokens"),
      })
      .describe("the parts of used"),
    quota: count.nullable().describe("the quota; null if not yet known"),
    disk_low: z.boolean().describe("no majority has enough disk space"),
  }),
  alarms: z.array(z.enum(["NOSPACE", "CORRUPT"])).describe("the active alarms of the cluster"),
  backups: z
    .strictObject({
      restorable_age_ms: count
        .nullable()
        .describe("how far the newest restorable state is behind; null if there is none"),
      last_backup: z.iso.datetime().nullable().describe("when the newest full backup began"),
    })
    .nullable()
    .describe("null if this node has no backup location"),
  digest: z.strictObject({
    commands: count.describe("the number of commands applied to the state"),
    chain: z.string().describe("a hash of all commands and their results"),
    agreed: count.nullable().describe("the number of commands that a majority has confirmed"),
  }),
  log: z.strictObject({
    first: count,
    last: count,
    committed: count,
    applied: count,
    snapshot: count,
    bytes: count,
  }),
  scrub: z.strictObject({ rounds: count, damages: count }),
  voters: z.array(z.string()),
  learners: z.array(z.string()),
  removed: z.boolean().describe("the cluster has removed this node"),
  quarantined: z.boolean().describe("its state differed from the majority's"),
  loop_delay_ms: z.strictObject({ p50: count, p99: count, max: count }),
  long_turn: z
    .strictObject({ ms: count, by: z.string().describe("the work that took most of that time") })
    .nullable()
    .describe("the longest event-loop block in the last 5 minutes, if over 50 ms"),
  ready: z.boolean(),
});

export const version = component("Version", "The versions of Quorate and of its etcd API.", {
  version: z.string().optional().describe("the Quorate version; `quorate etcd` omits it and `api`"),
  api: z.literal("v1").optional(),
  etcdserver: z.string(),
  etcdcluster: z.string(),
  storage: z.string(),
});
