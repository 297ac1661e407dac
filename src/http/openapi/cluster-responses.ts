/** OpenAPI schemas for the responses of the cluster routes. */
import { z } from "zod";
import { component } from "./common.ts";

const count = z.int().nonnegative();
const atLeader = "reported only by the leader, and null on other nodes";

export const member = component("Member", "A member, as seen by the responding node.", {
  name: z.string(),
  role: z
    .enum(["voter", "learner", "leaving"])
    .describe("leaving: a voter that is removed when the current change completes"),
  outgoing: z.boolean().describe("it votes in the old configuration until the change completes"),
  joining: z.boolean().describe("it becomes a voter when it has caught up"),
  peer_url: z.string().describe("the URL at which other nodes reach it"),
  client_url: z
    .string()
    .nullable()
    .describe("as advertised by the member; null before the first contact"),
  incarnation: z
    .string()
    .describe(
      "identifies its data directory; empty: set at first contact, or visible only to operators",
    ),
  since: count.describe("the index of the log entry that added it; 0: a founding member"),
  matched: count.nullable().describe(`the last log index replicated to it; ${atLeader}`),
  lag: count.nullable().describe(`how many entries it is behind; ${atLeader}`),
  last_contact_ms: count.nullable().describe(`the time since the last contact; ${atLeader}`),
  keeps_up: z
    .boolean()
    .nullable()
    .describe(`it keeps up with the log, and could vote; ${atLeader}`),
  in_doubt: z
    .boolean()
    .nullable()
    .describe(`it is recovering lost data and does not count toward a quorum; ${atLeader}`),
});

export const members = component("Members", "The members, sorted by name.", {
  members: z.array(member),
});

export const cluster = component("Cluster", "The cluster, as seen by the responding node.", {
  cluster_id: z.string(),
  founding_id: z.string().optional().describe("the id that nodes use internally, if it differs"),
  revision: count.optional().describe("with Quorate-Confirm: the revision of a linearizable read"),
  leader: z.string().nullable(),
  term: count,
  configuration_index: count.describe("the index of the log entry with this membership"),
  committed: count.describe("the index of the last committed log entry"),
  changing: z.boolean().describe("a membership change is in progress"),
  members: z.array(member),
});

export const leader = component("Leader", "The leader and its client URL, if known.", {
  leader: z.string(),
  client_url: z.string().nullable(),
  term: count,
});
