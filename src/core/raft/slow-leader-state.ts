/** What nodes track and exchange about a slow leader. slow-leader.ts has the rules. */
import type { NodeId, Term } from "./types.ts";

/** `uplink`: entries leave too slowly. `downlink`: forwarded writes arrive too slowly. */
export type SlowLink = "uplink" | "downlink";

/** A period in which every quorum needs a congested link. */
export interface Congestion {
  since: number;
  /** Since when slow forwarded writes alone have affected every quorum. */
  forwardingSince: number;
  /** The size of the largest entry of this period, among those up to `scannedIndex`. */
  largestBytes: number;
  scannedIndex: number;
}

/** An event for the operator's log. */
export interface SlowLeaderEvent {
  readonly cause: "disk" | SlowLink;
  /** Null if the leader stays. */
  readonly successor: NodeId | null;
}

/** The leaders that have resigned in a row. */
export interface Series {
  /** It is empty once a faster leader has been found. */
  readonly members: readonly NodeId[];
  /** How many series before this one have found no faster leader. */
  readonly failures: number;
  /** What the last of these leaders could not send in time. It is 0 if the cause was another. */
  readonly backlogBytes: number;
}

/** A period without congestion, in which a leader can prove that it is faster. */
export interface Trial {
  readonly startedAt: number;
  /** The leader's `proposedBytes` at that time. */
  readonly proposedBytes: number;
}

/** The latest resignation that a node knows of. */
export interface Resignation extends Series {
  readonly term: Term;
  readonly at: number;
}
