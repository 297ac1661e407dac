/** What nodes track and exchange about a slow leader. slow-leader.ts has the rules. */
import type { NodeId, Term } from "./types.ts";

/** A period in which every quorum needs a congested link. It begins when writes are late. */
export interface Congestion extends Period {
  /** When the links were last seen to be congested. */
  seenAt: number;
  /** The size of the largest entry of this period, among those up to `scannedIndex`. */
  largestBytes: number;
  scannedIndex: number;
}

/** The start of a period in which a leader measures what it carries. */
export interface Period {
  since: number;
  /** The leader's `committedBytes` at that time. */
  readonly committedBytes: number;
}

/** An event for the operator's log. */
export interface SlowLeaderEvent {
  readonly cause: "disk" | "link";
  /** Null if the leader stays. */
  readonly successor: NodeId | null;
}

/** The leaders that have resigned in a row. */
export interface Series {
  /** The fastest one comes last. The list is empty once a faster leader has been found. */
  readonly members: readonly NodeId[];
  /** How many series before this one have found no faster leader. */
  readonly failures: number;
  /** The most that the fastest of these leaders can carry in the time of a trial. */
  readonly backlogBytes: number;
}

/** The successor of a leader that resigns, and the series that includes this leader. */
export interface Handover {
  readonly target: NodeId;
  readonly series: Series;
}

/** The latest resignation that a node knows of. */
export interface Resignation extends Series {
  readonly term: Term;
  readonly at: number;
}
