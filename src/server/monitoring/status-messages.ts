/** Formats the log messages about a running node's state. */
import type { SnapshotEvent } from "../../core/driver/snapshots.ts";
import { unreachable } from "../../lib/assert.ts";
import type { CurrentConfiguration } from "../../core/driver/node-deps.ts";
import type { RaftStatus } from "../../core/raft/status.ts";

export interface StoreStatus {
  readonly keys: number;
  readonly revision: number;
}

/** Describes a change of role, term or leader. */
export function roleChangeMessage(now: RaftStatus, before: RaftStatus): string {
  const { id, role, term, leader } = now;
  switch (role) {
    case "precandidate":
      return (
        `${id} has no leader in term ${term}, and asks whether it could win an election ` +
        `with its log, which ends at entry ${now.lastIndex} of term ${now.lastTerm}`
      );
    case "candidate":
      return `${id} starts an election for term ${term}`;
    case "leader":
      return `${id} is elected leader for term ${term}`;
    case "follower": {
      const subject = before.role === "leader" ? `${id} steps down as leader, and` : id;
      const state = leader === null ? "waits for a leader" : `follows the leader ${leader}`;
      return `${subject} ${state} in term ${term}`;
    }
    default:
      return unreachable(role);
  }
}

/** Describes the last change of members as `{voters|outgoing voters+learners}`. */
export function membershipMessage(now: CurrentConfiguration): string {
  const { configuration, index, changedAt } = now;
  const { voters, outgoing, learners } = configuration;
  // An update of a profile follows only a committed change.
  const isCommitted = now.isCommitted || changedAt < index;
  const before = outgoing.length > 0 ? `|${outgoing.join()}` : "";
  const after = learners.length > 0 ? `+${learners.join()}` : "";
  const state = isCommitted ? "committed" : "not yet committed";
  return `members {${voters.join()}${before}${after}} by entry ${changedAt}: ${state}`;
}

export function statusMessage(raft: RaftStatus, store: StoreStatus): string {
  return [
    `state=${raft.role}`,
    `leader=${raft.leader ?? "-"}`,
    `term=${raft.term}`,
    `commit=${raft.committed}`,
    `applied=${raft.applied}`,
    `keys=${store.keys}`,
    `revision=${store.revision}`,
  ].join(" ");
}

export function snapshotMessage(event: SnapshotEvent): string {
  switch (event.type) {
    case "saved":
      return `snapshot ${event.index} saved: ${event.bytes} bytes in ${Math.round(event.ms)} ms`;
    case "no space":
      return `snapshot ${event.index} does not fit on the disk, and will be retried: free space`;
    case "sending":
      return `snapshot ${event.index} is being sent to ${event.to}`;
    case "sent":
      return `snapshot sent to ${event.to}${event.ok ? "" : ": failed, will retry"}`;
    case "received":
      return `snapshot ${event.index} received from ${event.from}`;
    case "loading":
      return `snapshot ${event.index} is being loaded: this node pauses until that is done`;
    case "installed":
      return `snapshot ${event.index} installed`;
    case "damaged":
      return `${event.file} is damaged on disk (${event.what}): it is being rewritten from memory`;
    case "healed":
      return `${event.file} was replaced: nothing was lost`;
    default:
      return unreachable(event);
  }
}

export function stuckDiskMessage(ms: number): string {
  return `the disk is not responding: a write has been pending for ${Math.round(ms / 1_000)} s`;
}
