/**
 * A recovering node has lost all or part of its log, and with it possibly votes and
 * acknowledgements. It replicates like any follower, but neither votes nor counts toward a quorum
 * until it has regained everything that it may have promised (see the proof in
 * docs/DESIGN-NOTES.md#recovering-nodes).
 *
 * The node sends a recovery request, which the leader appends as an entry with the node's name and
 * new incarnation. That entry is created after the loss, and committed by a majority without the
 * node. This proves that every entry the node helped to commit precedes it in the log, and that no
 * candidate can still win with a lost vote. Recovery is complete once the entry is committed and
 * durable on this node.
 */
import { decodeRecoveryRequest, type Entry, type RecoveryRequest } from "./entry.ts";
import type { Index } from "./types.ts";

/** Whether an identity is that of a recovering node. `since` is the index at which it recovered. */
export function isRecovering({ since }: { readonly since: number | null }): boolean {
  return since === null;
}

export class Recovering {
  readonly request: RecoveryRequest;
  /** The index of the entry with this node's request, or null until that entry has arrived. */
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

  /** Called when the entries from `index` on have been removed. */
  logTruncated(index: number): void {
    if (this.requestIndex !== null && this.requestIndex >= index) this.requestIndex = null;
  }
}
