/**
 * Encodes a node's status report for the cluster overview. It is JSON, so that nodes of different
 * versions can read the fields that they have in common.
 */
import { z } from "zod";
import { MalformedError } from "../../../lib/bytes.ts";
import { mapped } from "../../../lib/codec.ts";
import { isNodeId } from "../../../core/raft/types.ts";
import { sharedBytes, tuple } from "./wire.ts";

const number = z.number().nonnegative();

/** A notable event on a node. */
const event = z.object({
  /** Unique within the cluster. */
  id: z.string(),
  time: z.iso.datetime(),
  text: z.string(),
});

const follower = z.object({
  name: z.string(),
  /**
   * The number of entries that the member is behind; null if it has not responded to the leader.
   */
  lag: number.nullable(),
  /** The time since its last response. */
  heardMs: number,
});

const member = z.object({ name: z.string().refine(isNodeId), peerUrl: z.string() });

/** Says that a member is uploading parts of the log archive. */
const uploadClaim = z.object({
  member: z.string(),
  /** The name of a label in the member's location, which its peers may not share. */
  label: z.string(),
  generation: number,
  /** False while the member is still asking its peers for their claims. */
  isHeld: z.boolean(),
  /** The time since its previous upload failed; null if that succeeded. */
  failedAgoMs: number.nullable(),
});

/** The settings of a member that affect the others. */
const sharedSettings = z.object({
  /** `source` names the setting, as in "set by --quota-bytes". */
  quota: z.object({ bytes: number, source: z.string(), countsLikeEtcd: z.boolean() }),
  /** The history that the member's disk has room for. */
  historyBytesMax: number,
  /** The values that decide when data is deleted, by flag. It omits those without any effect. */
  retention: z.record(z.string(), z.string()),
  /** The member's backup location if it has recipients, or null. 0.13.0 omits it. */
  encryptsTo: z.string().nullable().optional(),
});

/** What makes a member a worse leader than others. */
const handicaps = z.object({
  isDiskLow: z.boolean(),
  diskLags: z.boolean(),
  /** What the member's links carried when they made it a slow leader; null if they have not. */
  slowLinkBytesPerS: number.nullable(),
});

const nodeReport = z.object({
  version: z.string(),
  clientUrl: z.string(),
  role: z.enum(["leader", "follower", "candidate", "learner"]),
  term: number,
  /** The node's problem, as a clause; null if it is healthy. */
  trouble: z.string().nullable(),
  /** Whether the node would count toward the quorum as a voter. */
  counts: z.boolean(),
  /** How long it has been the leader; null if it is not. */
  leadsForMs: number.nullable(),
  /** The leader's view of the other members. Empty unless the node is the leader. */
  followers: z.array(follower).readonly(),
  writesPerS: number,
  readsPerS: number,
  eventsPerS: number,
  /** Null if there were no recent requests. */
  p99Ms: number.nullable(),
  fsyncMs: number.nullable(),
  loopDelayMs: number.nullable(),
  memoryBytes: number,
  diskBytes: number,
  watchers: number,
  /** The start time of the latest backup that the node knows of, or null. */
  lastBackup: z.iso.datetime().nullable(),
  /** See `BackupHealth.continuesFrom`. */
  archivesFrom: number.nullable(),
  /** See `BackupHealth.archivedIndex`. */
  archivedIndex: number.int().nullable(),
  uploadClaim: uploadClaim.nullable(),
  /** Newest first. */
  events: z.array(event).readonly(),
  /** The peer URLs of all members known to the node. */
  members: z.array(member).readonly(),
  settings: sharedSettings,
  handicaps,
});

export type NodeEvent = z.output<typeof event>;
export type UploadClaim = z.output<typeof uploadClaim>;
export type SharedSettings = z.output<typeof sharedSettings>;
export type Handicaps = z.output<typeof handicaps>;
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
