/** The startup inputs of a Raft node: its options, and the state recovered from disk. */
import type { Limit } from "../../lib/limit.ts";
import type { Random } from "../../lib/random.ts";
import type { Entries } from "./entry-list.ts";
import type { Configuration, HardState, NodeId, Position, SnapshotMeta } from "./types.ts";

/** The options of a Raft node. There are no defaults here. */
export interface RaftOptions {
  readonly id: NodeId;
  /** The initial configuration, used if neither the log nor a snapshot has one. */
  readonly bootstrap: Configuration;
  readonly heartbeatMs: number;
  /**
   * A node campaigns after hearing from no leader for a random time between `electionMs` and twice
   * that. See election-timer.ts.
   */
  readonly electionMs: number;
  /**
   * The longest pause that is normal for a process on this hardware. The node waits at least that
   * long before it campaigns or gives up leadership. Votes and leases depend only on `electionMs`.
   */
  readonly pauseMs?: () => number;
  /**
   * How long a leader may serve reads locally after a quorum has confirmed it; 0 disables the
   * lease. It must be shorter than `electionMs` by the maximum clock drift. See lease.ts.
   */
  readonly leaseMs: number;
  /**
   * A read round first goes only to the quorum that confirmed the previous round, and to the other
   * followers after this delay. If omitted, it goes to all followers at once.
   */
  readonly readHedgeMs?: number;
  /**
   * A read round may start this long after the previous one, even if that is still in flight. If
   * omitted, rounds never overlap.
   */
  readonly readOverlapMs?: number;
  /** Whether clients wait for any commit. If so, the leader announces each commit at once. */
  readonly hasWaiters?: () => boolean;
  /** The interval between `tick` inputs. A much longer gap means that the process was paused. */
  readonly tickMs: number;
  /** Limits of one append message. It always holds at least one entry, however large. */
  readonly appendEntriesMax: number;
  readonly appendBytesMax: number;
  /** Limits of the unacknowledged appends to one follower. */
  readonly window: Window;
  /** How many entries one `drain` returns to be applied, so that a turn stays short. */
  readonly applyEntriesMax: number;
  /**
   * The limit of the encoded log. Beyond it, a leader refuses proposals as `busy`, and a follower
   * waits for the snapshot that it is writing.
   */
  readonly logBytesMax: Limit;
  /** Proposals are also refused beyond this backlog of unapplied entries, to bound latency. */
  readonly unappliedEntriesMax: number;
  readonly unappliedBytesMax: number;
  readonly random: Random;
}

/** How much may be sent to one follower before it acknowledges. */
export interface Window {
  readonly bytes: number;
  readonly messages: number;
}

/** The state that was read from disk at startup. */
export interface SavedState {
  readonly hardState: HardState;
  /** The newest snapshot. Its state is restored before the node starts. */
  readonly snapshot: SnapshotMeta | null;
  /** The log begins after this position. It may begin before the snapshot's end. */
  readonly base: Position;
  /** The consecutive entries that start at `base.index + 1`. All of them are on disk. */
  readonly entries: Entries;
  /**
   * If the log was lost or damaged, the new incarnation under which the node recovers
   * (recovering.ts). Otherwise null.
   */
  readonly recoveringAs: string | null;
}
