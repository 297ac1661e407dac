/**
 * A recovering node has lost its log, or a part of it. It may have voted and acknowledged what it
 * no longer remembers. So it takes entries like every follower, but it neither votes nor counts
 * towards a quorum until it has again everything that it may have promised
 * (docs/DESIGN-NOTES.md#recovering-nodes has the proof).
 *
 * It sends its leader a recovery request, and the leader appends that to the log as an entry with
 * the node's name and its new incarnation. The entry was made after the loss, and a majority of the
 * other members commits it. That proves two things: every entry that this node helped to commit
 * is before it in the log, and no candidate can still win with a vote that this node has lost. When
 * the entry is committed, and on this node's own disk, the recovery is complete.
 */
import { decodeRecoveryRequest, type Entry, type RecoveryRequest } from "./entry.ts";
import type { Index } from "./types.ts";

export class Recovering {
  readonly request: RecoveryRequest;
  /** The index of the entry with this node's request; null: the entry has not arrived. */
  requestIndex: Index | null = null;

  constructor(request: RecoveryRequest) {
    this.request = request;
  }

  entryAppended(entry: Entry): void {
    if (entry.kind !== "recovery") return;
    const { id, incarnation } = decodeRecoveryRequest(entry.data);
    const isOwn = id === this.request.id && incarnation === this.request.incarnation;
    if (isOwn) this.requestIndex = entry.index;
  }

  /** The log has no entry at `index` or after it any more. */
  logTruncated(index: number): void {
    if (this.requestIndex !== null && this.requestIndex >= index) this.requestIndex = null;
  }
}
