/** The bodies of answers about the cluster, as the document of the API describes them. */
import { z } from "zod";
import { component } from "./parts.ts";

const count = z.int().nonnegative();
const atLeader = "known to the leader alone, and null elsewhere";

export const member = component("Member", "A member, as the node that answers knows it.", {
  name: z.string(),
  role: z
    .enum(["voter", "learner", "leaving"])
    .describe("leaving: a voter that is no member when the change is through"),
  outgoing: z.boolean().describe("it votes with those before, until the change is through"),
  joining: z.boolean().describe("it becomes a voter when it has caught up"),
  peer_url: z.string().describe("where the other nodes reach it"),
  client_url: z
    .string()
    .nullable()
    .describe("as it says itself; null where it has not been heard yet"),
  incarnation: z
    .string()
    .describe(
      "of its data directory; empty: of whichever was heard first, or only operators see it",
    ),
  since: count.describe("which entry has made it a member; 0: a founder"),
  matched: count.nullable().describe(`how far it has the log; ${atLeader}`),
  lag: count.nullable().describe(`how many entries it lacks; ${atLeader}`),
  last_contact_ms: count.nullable().describe(`when it was heard; ${atLeader}`),
  keeps_up: z
    .boolean()
    .nullable()
    .describe(`it keeps up with the log, and could vote; ${atLeader}`),
  in_doubt: z
    .boolean()
    .nullable()
    .describe(`it has lost something, and does not count; ${atLeader}`),
});

export const members = component("Members", "The members, in the order of their names.", {
  members: z.array(member),
});

export const cluster = component("Cluster", "The cluster, as the node that answers knows it.", {
  cluster_id: z.string(),
  founding_id: z.string().optional().describe("the id that nodes use, if it differs"),
  leader: z.string().nullable(),
  term: count,
  configuration_index: count.describe("which entry brought these members"),
  committed: count.describe("up to which entry the log is committed"),
  changing: z.boolean().describe("a change of the members is under way"),
  members: z.array(member),
});

export const leader = component("Leader", "Who leads, and where clients find it, where known.", {
  leader: z.string(),
  client_url: z.string().nullable(),
  term: count,
});
