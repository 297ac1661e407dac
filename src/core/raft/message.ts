/** The messages between nodes, the inputs of the Raft core, and its outputs for the driver. */
import type { Millis } from "../../lib/clock.ts";
import type { Entry } from "./entry.ts";
import type { ConfirmedRead } from "./read-index.ts";
import type { ClusterTime, HardState, Index, NodeId, SnapshotMeta, Term } from "./types.ts";

/**
 * A message between two nodes. The network may lose, repeat, delay or reorder it. `term` is the
 * sender's term when it sent the message, so a receiver recognises old ones. The comments
 * name the RPC of the Raft paper that each message belongs to.
 */
export type Message = {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
} & MessageBody;

export type MessageOf<T extends Message["type"]> = Extract<Message, { type: T }>;

/** See announced-times.ts. */
interface Timed {
  readonly time?: ClusterTime | undefined;
}

/** What a follower's response to a heartbeat contributes to the leader lease. See lease.ts. */
export interface LeasePromise {
  /** The follower grants no vote for this long, by its own clock. */
  readonly electionMs: number;
  /** That time, shortened by the follower's bound on clock drift. */
  readonly leaseMs: number;
}

export type MessageBody =
  /** A trial RequestVote for `term + 1`, without effect on the receiver (§9.6 of the thesis). */
  | {
      readonly type: "preVote";
      readonly round: number;
      readonly lastIndex: Index;
      readonly lastTerm: Term;
    }
  /** Its result. `round` is that of the request, so that no older campaign's vote is counted. */
  | { readonly type: "preVoteResponse"; readonly round: number; readonly granted: boolean }
  /** RequestVote. `isTransfer`: the leader has asked the candidate to campaign. */
  | {
      readonly type: "vote";
      readonly lastIndex: Index;
      readonly lastTerm: Term;
      readonly isTransfer: boolean;
    }
  /** The result of RequestVote, with the time that was announced in the request's `lastTerm`. */
  | ({ readonly type: "voteResponse"; readonly granted: boolean } & Timed)
  /** AppendEntries. */
  | {
      readonly type: "append";
      readonly prevIndex: Index;
      readonly prevTerm: Term;
      readonly entries: readonly Entry[];
      readonly commit: Index;
    }
  /** AppendEntries succeeded: the log matches the leader's up to `matchIndex`, and is durable. */
  | {
      readonly type: "appended";
      readonly matchIndex: Index;
      /** Whether the follower's clients wait for any commit. See `RaftOptions.hasWaiters`. */
      readonly hasWaiters?: boolean | undefined;
    }
  /**
   * Like `appended`, but from a node that is recovering or has not joined. It does not count toward
   * a quorum.
   */
  | { readonly type: "appendedNonVoting"; readonly matchIndex: Index }
  /**
   * AppendEntries failed: the log has no entry of `prevTerm` at `prevIndex`. `hint` is the last
   * index where both logs may agree, and `hintTerm` the term of the entry there.
   */
  | {
      readonly type: "appendRejected";
      readonly prevIndex: Index;
      readonly hint: Index;
      readonly hintTerm: Term;
    }
  /** An empty AppendEntries. Its response confirms the read round `readSeq` (read-index.ts). */
  | ({ readonly type: "heartbeat"; readonly commit: Index; readonly readSeq: number } & Timed)
  | {
      readonly type: "heartbeatResponse";
      readonly readSeq: number;
      readonly promise?: LeasePromise | undefined;
      /**
       * The last index at which the follower's log matches the leader's, durable or not. 0.13.0
       * omits it until it knows the release of the leader.
       */
      readonly receivedIndex?: Index | undefined;
    }
  /** The response of a recovering node to a heartbeat (recovering.ts). */
  | { readonly type: "recoveryRequest"; readonly incarnation: string }
  /**
   * Asks a follower to campaign at once (§3.10 of the thesis), or a leader to transfer leadership
   * to the sender. There is no response.
   */
  | { readonly type: "timeoutNow" }
  /** The `leaderCommit` of AppendEntries alone. There is no response. */
  | { readonly type: "commit"; readonly commit: Index }
  /** The end of InstallSnapshot: the receiver's driver has stored and verified all chunks. */
  | { readonly type: "snapshot"; readonly meta: SnapshotMeta }
  /** The result of AppendEntries or InstallSnapshot from an older term. The leader steps down. */
  | { readonly type: "higherTerm" };

/** The inputs of a node, besides `propose` and `read`. */
export type Input =
  /** A clock tick. */
  | { readonly type: "tick" }
  | { readonly type: "message"; readonly message: Message }
  /** This write and all earlier ones are on disk. */
  | { readonly type: "persisted"; readonly write: number }
  /** The peer could not be reached, so messages to it are probably lost. */
  | { readonly type: "unreachable"; readonly peer: NodeId }
  /** The peer has closed its connection, and no new one could be opened. It may still be alive. */
  | { readonly type: "disconnected"; readonly peer: NodeId }
  /** A peer that was unreachable has contacted this node. */
  | { readonly type: "reachable"; readonly peer: NodeId }
  /** A large message from the peer is still arriving. */
  | { readonly type: "arriving"; readonly peer: NodeId }
  /** The leader of `term` has responded to a request for a read index. */
  | { readonly type: "readIndex"; readonly term: Term; readonly index: Index }
  /** A snapshot transfer has ended. */
  | ({ readonly type: "snapshotSent"; readonly ok: boolean } & SnapshotTransfer)
  /**
   * A peer has seen a later start number than this node's disk records, so the disk was rolled
   * back.
   */
  | { readonly type: "rolledBack" }
  /** The node starts to recover from a loss of data, with a new incarnation. */
  | { readonly type: "recover"; readonly incarnation: string }
  | SnapshotSaved;

/**
 * A snapshot of the applied state is on disk, so the log can be compacted to `compactTo`. A leader
 * keeps entries that a follower still needs after a snapshot, unless memory runs out (`isUrgent`).
 */
export interface SnapshotSaved {
  readonly type: "snapshotSaved";
  readonly meta: SnapshotMeta;
  readonly compactTo: Index;
  readonly isUrgent: boolean;
}

/** A write to the log, which must be on disk before `messagesAfterPersist` may be sent. */
export interface Write {
  /** A sequence number, which the `persisted` input echoes. */
  readonly number: number;
  /** The new term and vote, or null if they have not changed. */
  readonly hardState: HardState | null;
  /** If set, a snapshot replaces the log, which continues after this position. */
  readonly reset: SnapshotMeta | null;
  /** Consecutive entries. They replace any existing entries from the index of the first one on. */
  readonly entries: readonly Entry[];
}

/** What the driver must do after a batch of inputs, in the order of the fields. */
export interface Ready {
  /** Send now. */
  readonly messages: readonly Message[];
  /** Write this to the log, fsync once, and then pass the input `persisted`. May be null. */
  readonly write: Write | null;
  /** Send when all writes so far are on disk: votes and acknowledgements promise durability. */
  readonly messagesAfterPersist: readonly Message[];
  /** Replace the state by this snapshot, which the driver has read before. */
  readonly restore: SnapshotMeta | null;
  /** Apply in order. */
  readonly committed: readonly Entry[];
  /** There are more committed entries: drain again soon. */
  readonly moreCommitted: boolean;
  /** Reads that may be served from the state at `index` or later. */
  readonly reads: readonly ConfirmedRead[];
  /** Reads that were not confirmed before this node lost its leadership. */
  readonly readsLost: readonly number[];
  /** Peers that need the newest snapshot, because the entries they need are compacted. */
  readonly snapshotsTo: readonly SnapshotTransfer[];
  /** The time of an extra tick, or null if the next regular tick is soon enough. */
  readonly tickAt: Millis | null;
}

/** Identifies a snapshot transfer, so that the leader can ignore late reports of earlier ones. */
export interface SnapshotTransfer {
  readonly peer: NodeId;
  readonly transfer: number;
}

/** Why a proposal was refused. It will certainly never be applied. */
export type ProposalRefusal = "not_leader" | "busy";
