/** Decides what a restarted node may serve before it hears from a leader. */
import type { RaftView } from "../raft/view.ts";
import type { CommitRecord } from "../storage/commit-record.ts";

export interface RestartedNode {
  readonly raft: RaftView;
  /** The record that the node found at startup. */
  readonly commit: CommitRecord | null;
}

/** Whether the node is still applying its log up to the commit record. */
export function isReplaying({ raft, commit }: RestartedNode): boolean {
  return commit !== null && raft.core.log.applied < commit.index;
}

/**
 * Whether the state again includes everything that the node served before the restart. After a
 * crash, the last writes before it may still be missing.
 */
export function hasRestoredState(node: RestartedNode): boolean {
  const { recovering, isRolledBack } = node.raft.core;
  return node.commit !== null && !isReplaying(node) && recovering === null && !isRolledBack;
}
