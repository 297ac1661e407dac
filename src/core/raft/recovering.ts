/**
 * A recovering node has lost all or part of its log, and with it possibly votes and
 * acknowledgements. It replicates like any follower, but neither votes nor counts toward a quorum
 * until it has regained everything that it may have promised
 * (docs/DESIGN-NOTES.md#recovering-nodes).
 *
 * The node sends a recovery request, which the leader appends as an entry with the node's name and
 * new incarnation. Recovery is complete once the entry is committed and durable on this node.
 *
 * Let R be the node, and let its entry be committed in term T by a majority Q that excludes R.
 * Every majority that included R before the loss shares another member with Q. Therefore:
 * 1. R helped elect no leader of a term after T. The shared member would have had that term, and
 *    rejected the entry.
 * 2. No candidate for a later term can win with R's forgotten vote. It needs a member of Q, which
 *    either voted first, and would have rejected the entry, or holds the entry and refuses the
 *    candidate's older log.
 * 3. Every committed entry that R acknowledged is from term T or earlier, so it precedes the entry,
 *    and R has it again.
 * 4. R may have voted in its current term. It records a vote for that term's leader, which excludes
 *    a second one.
 *
 * Acknowledgements sent before the loss may still arrive, and count only for the entries they name.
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
