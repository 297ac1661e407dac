/** What a node is given when it starts: its options, and what recovery found on disk. */
import type { Random } from "../lib/random.ts";
import type { Entry } from "./entry.ts";
import type { Configuration, HardState, NodeId, Position, SnapshotMeta } from "./types.ts";

/** The options of a Raft node. There are no defaults here. */
export interface RaftOptions {
  readonly id: NodeId;
  /** The members, unless the log or a snapshot names others. */
  readonly bootstrap: Configuration;
  readonly heartbeatMs: number;
  /**
   * A node campaigns after it has heard no leader for a random time between `electionMs` and twice
   * that: see `Core.resetElectionTimer`.
   */
  readonly electionMs: number;
  /**
   * How long a leader may answer reads alone after a quorum has confirmed it; 0: never. It must be
   * shorter than `electionMs` by as much as the speed of clocks may differ.
   */
  readonly leaseMs: number;
  /**
   * A round of reads asks only the quorum that confirmed the last round, and the other followers
   * after this time. Left out: it asks all at once.
   */
  readonly readHedgeMs?: number;
  /** The interval of the input `tick`. After a much longer gap the process was paused. */
  readonly tickMs: number;
  /** Limits of one append message. It always holds at least one entry, however large. */
  readonly appendEntriesMax: number;
  readonly appendBytesMax: number;
  /** Limits of the unacknowledged appends to one follower. */
  readonly window: Window;
  /** How many entries one `drain` returns to be applied, so that a turn stays short. */
  readonly applyEntriesMax: number;
  /** Proposals are refused as `busy` while the log takes more memory than this, … */
  readonly logBytesMax: number;
  /** … or while more entries than this wait to be applied: a longer queue only adds latency. */
  readonly unappliedEntriesMax: number;
  readonly unappliedBytesMax: number;
  readonly random: Random;
}

/** How much may be sent to one follower before it acknowledges. */
export interface Window {
  readonly bytes: number;
  readonly messages: number;
}

/** What recovery found on disk. */
export interface Saved {
  readonly hardState: HardState;
  /** The newest snapshot. Its state is restored before the node starts. */
  readonly snapshot: SnapshotMeta | null;
  /** The log begins after this position. It may begin before the snapshot's end. */
  readonly base: Position;
  /** Contiguous, from `base.index + 1`. All of them are on disk. */
  readonly entries: readonly Entry[];
  /**
   * Not null: the log was lost or damaged, so the node is recovering (recovering.ts). This is the
   * incarnation that it took after the loss.
   */
  readonly recoveringAs: string | null;
}
