/**
 * Encodes what a node tells the others of itself, for people who look at the cluster. It is JSON,
 * so that nodes of different versions understand what they both know.
 */
import { z } from "zod";
import { MalformedError } from "../lib/bytes.ts";
import { mapped } from "../lib/codec.ts";
import { isNodeId } from "../raft/types.ts";
import { sharedBytes, tuple } from "./wire.ts";

const number = z.number().nonnegative();

/** Something that happened at a node. */
const event = z.object({
  /** No other event of the cluster has it. */
  id: z.string(),
  time: z.iso.datetime(),
  text: z.string(),
});

const follower = z.object({
  name: z.string(),
  /** The number of the leader's entries that the member lacks. Null: the leader never heard it. */
  lag: number.nullable(),
  /** Since its last response. */
  heardMs: number,
});

const member = z.object({ name: z.string().refine(isNodeId), peerUrl: z.string() });

const nodeReport = z.object({
  version: z.string(),
  clientUrl: z.string(),
  role: z.enum(["leader", "follower", "candidate", "learner"]),
  term: number,
  /** What is wrong with the node, as a clause; null: nothing. */
  trouble: z.string().nullable(),
  /** Whether it votes and counts, if it is a voter. */
  counts: z.boolean(),
  /** For how long it has led; null: it does not. */
  leadsForMs: number.nullable(),
  /** The other members, as the leader knows them. Empty: the node does not lead. */
  followers: z.array(follower).readonly(),
  writesPerS: number,
  readsPerS: number,
  eventsPerS: number,
  /** Null: there were no requests lately. */
  p99Ms: number.nullable(),
  fsyncMs: number.nullable(),
  loopDelayMs: number.nullable(),
  memoryBytes: number,
  diskBytes: number,
  watchers: number,
  /** When the newest backup was begun that the node knows of; null: it knows none. */
  lastBackup: z.iso.datetime().nullable(),
  /** The newest first. */
  events: z.array(event).readonly(),
  /** Where all members are, as far as the node knows. Older versions do not say it. */
  members: z.array(member).readonly().default([]),
});

export type NodeEvent = z.output<typeof event>;
export type NodeReport = z.output<typeof nodeReport>;

export const reportReply = mapped(
  tuple(sharedBytes),
  (report: NodeReport): Uint8Array => Buffer.from(JSON.stringify(report)),
  readReport,
);

function readReport(json: Uint8Array): NodeReport {
  const { success, data } = nodeReport.safeParse(parsed(Buffer.from(json).toString()));
  if (!success) throw new MalformedError("not the report of a node");
  return data;
}

function parsed(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    throw new MalformedError("a report is not JSON");
  }
}
