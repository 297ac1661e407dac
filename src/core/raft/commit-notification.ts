/**
 * Tells a follower the commit index when no append carries it.
 *
 * - If the follower has forwarded the entry, or reads it, the notification leaves at once.
 * - If it has waiters, such as watches, the notification is delayed only under a sustained load.
 * - Otherwise it is always delayed, because the next append may carry the index.
 *
 * A follower reports its waiters in each acknowledgement, and new ones at the next heartbeat.
 *
 * The leader does not wait for the follower's acknowledgement, which a distant or slow follower
 * sends long after the others have committed the entry.
 *
 * That is safe, because the notification is then an append without entries, which goes through
 * Raft's usual log check.
 */
import { must } from "../../lib/assert.ts";
import type { Millis } from "../../lib/clock.ts";
import type { Core } from "./core.ts";
import type { Progress } from "./progress.ts";
import type { Leader } from "./role.ts";
import { asIndex, type Index, type NodeId } from "./types.ts";

/** How long a notification is delayed if nothing waits for it. */
const COMMIT_DELAY_MS = 20;

/** Records that clients of the peer are waiting for the entry at `index` to commit. */
export function awaitCommit(leader: Leader, peer: NodeId, index: Index): void {
  const progress = leader.progress.get(peer);
  if (progress === undefined) return;
  progress.commitAwaited = asIndex(Math.max(progress.commitAwaited, index));
}

/** Sends a notification if one is due, or else requests a tick for it. */
export function sendCommit(core: Core, peer: NodeId, progress: Progress): void {
  const commit = sentCommit(core, progress);
  if (commit <= progress.commitSent) {
    progress.commitDueAt = null;
    return;
  }
  const { tickMs } = core.options;
  progress.commitDueAt ??= (core.now + Math.min(tickMs, COMMIT_DELAY_MS)) as Millis;
  const isAwaited = progress.commitAwaited > progress.commitSent;
  const dueAt = progress.hasWaiters
    ? Math.min(progress.commitDueAt, progress.commitPacer.dueAt)
    : progress.commitDueAt;
  if (!isAwaited && core.now < dueAt) {
    if (dueAt < core.lastTickAt + tickMs) core.requestTick(dueAt);
    return;
  }
  progress.noteCommitSent(commit, core.now);
  if (commit <= progress.matchIndex) return core.send(peer, { type: "commit", commit });
  // The entry may have been lost on its way. An empty append makes the follower compare its term.
  const prevTerm = must(core.log.termAt(commit), "the committed entry was compacted");
  core.send(peer, { type: "append", prevIndex: commit, prevTerm, entries: [], commit });
}

/** The last committed entry that the follower has acknowledged. */
export function commitFor(core: Core, progress: Progress): Index {
  return asIndex(Math.min(core.log.committed, progress.matchIndex));
}

/** The last committed entry that the follower has, or that is on its way to the follower. */
function sentCommit(core: Core, progress: Progress): Index {
  const { log } = core;
  const isReplicating = progress.mode === "replicate" && progress.nextIndex > log.base.index;
  if (!isReplicating) return commitFor(core, progress);
  return asIndex(Math.min(log.committed, progress.nextIndex - 1));
}
