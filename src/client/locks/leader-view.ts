/**
 * Derives the leader of an election from its lock queue. The oldest key leads only after it has
 * been claimed by a put while it is the oldest, which never happens for a dead candidate.
 */
import { watchCall } from "../transport/call.ts";
import type { Caller } from "../transport/caller.ts";
import { QuorateError } from "../error.ts";
import type { Projection } from "../watch/follow.ts";
import { listAll } from "../lists.ts";
import { stripOwnerSuffix } from "./locks.ts";
import type { Entry } from "../values.ts";

/** The current leader of an election. */
export interface Leader {
  /** The value that the leader passed to `campaign`. */
  readonly candidate: string;
  /** The fencing token, which is greater than that of any earlier leader. */
  readonly token: number;
}

interface ListedQueue {
  readonly prefix: string;
  readonly revision: number;
  readonly signal: AbortSignal;
}

export function leaderView(caller: Caller, prefix: string): Projection<Leader | null> {
  let claimedToken: number | null = null;
  return {
    async prepare(queue, list) {
      // A map appends new keys, so the oldest key stays first without a search.
      const byAge = [...queue.values()].sort((a, b) => a.createRevision - b.createRevision);
      queue.clear();
      for (const entry of byAge) queue.set(entry.key, entry);
      const [first] = byAge;
      const leads = first !== undefined && (await isClaimed(caller, first, { ...list, prefix }));
      claimedToken = leads ? first.createRevision : null;
    },
    read(queue, revision) {
      const [first] = queue.values();
      if (first?.modRevision === revision) claimedToken = first.createRevision;
      if (first?.createRevision !== claimedToken) return null;
      return { candidate: stripOwnerSuffix(first.value), token: first.createRevision };
    },
    isSame: (before, now) => before?.token === now?.token,
  };
}

/**
 * Whether the oldest key of a list was already the oldest at its last put. The lock's present
 * holder does not show that, because it may have changed since the list. If the put is compacted,
 * the oldest revision decides, as it does on a node. If no older key is left there, a waiter looks
 * exactly like a holder. The key then counts as claimed, or a compaction would hide every leader
 * until its next renewal.
 */
async function isClaimed(caller: Caller, first: Entry, list: ListedQueue): Promise<boolean> {
  for (let revision = first.modRevision; revision < list.revision; ) {
    try {
      const range = { prefix: list.prefix, revision, keysOnly: true };
      for await (const entry of listAll(caller, { ...range, ...watchCall(list.signal) })) {
        if (entry.createRevision < first.createRevision) return false;
      }
      return true;
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== "REVISION_COMPACTED") throw error;
      revision = Math.max(revision + 1, Number(error.details["oldest"] ?? list.revision));
    }
  }
  return true;
}
