/** What a node is built from, and what it reports to its owner. */
import type { Millis, Runtime } from "../../lib/clock.ts";
import type { Guard } from "../../lib/guard.ts";
import type { Raft } from "../raft/raft.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { Configuration, Index } from "../raft/types.ts";
import type { RaftView } from "../raft/view.ts";
import type { Wal } from "../storage/wal.ts";
import type { StateMachine, Transport } from "./interfaces.ts";
import type { Snapshots } from "./snapshots.ts";

export interface NodeDeps<Result> {
  readonly raft: Raft;
  readonly log: Pick<Wal, "write" | "commitRecord">;
  readonly transport: Transport;
  readonly runtime: Runtime;
  readonly machine: StateMachine<Result>;
  readonly snapshots: Snapshots;
  readonly guard: Guard;
  /** The size limit of the recent results, which may contain large values. */
  readonly resultsBytesMax?: number | undefined;
  /** Called after a turn that changed role, term, leader, `isRecovering` or `isRolledBack`. */
  readonly onChange: (now: RaftStatus, before: RaftStatus) => void;
  /** Called after a turn in which the configuration changed or was committed. */
  readonly onConfiguration: (now: CurrentConfiguration) => void;
  /** Called with the duration of each batch of entries that was applied. */
  readonly onApplied?: ((ms: number) => void) | undefined;
  readonly beforeProposal?: BeforeProposal | undefined;
}

/** Called before each proposal. It may propose an entry that must precede it. */
export type BeforeProposal = (raft: RaftView<"propose">, now: Millis) => void;

/** The newest configuration in this node's log, which may not be committed yet. */
export interface CurrentConfiguration {
  readonly configuration: Configuration;
  /** The index of its entry, or of a snapshot that covers the entry. */
  readonly index: Index;
  /**
   * The index of the last membership change. Unlike `index`, it ignores entries that only update a
   * member's profile.
   */
  readonly changedAt: Index;
  readonly isCommitted: boolean;
}
