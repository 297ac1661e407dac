/**
 * Estimates which entries have crossed the network. Acknowledgements also wait for the disks, so
 * the leader asks the transport. The estimate only paces writes and handovers, and never commits an
 * entry.
 */
import type { Core } from "./core.ts";
import type { Progress } from "./progress.ts";
import { quorumReached } from "./quorum.ts";
import { asIndex, type Index, type NodeId } from "./types.ts";

/** The transport's backlog includes heartbeats, which must not make an entry count as unread. */
const HEARTBEAT_BYTES_MAX = 4 * 1024;

/** At the leader, the last entry that a quorum has received. Elsewhere, the last received one. */
export function deliveredIndex(core: Core): Index {
  const { role, log } = core;
  if (role.kind !== "leader") return log.lastIndex;
  const index = quorumReached(core.configuration, (id) => {
    const progress = role.progress.get(id);
    if (progress === undefined) return id === core.id ? log.lastIndex : 0;
    return progress.recoveringAs === null ? receivedIndex(core, id, progress) : 0;
  });
  return asIndex(Math.max(index, log.committed));
}

function receivedIndex({ log, options }: Core, id: NodeId, progress: Progress): number {
  const sentIndex = progress.nextIndex - 1;
  let received: number = Math.max(progress.matchIndex, log.committed);
  if (progress.mode !== "replicate" || sentIndex <= received) return progress.matchIndex;
  const unreadBytes = options.probeBacklog?.(id).bytes ?? Number.POSITIVE_INFINITY;
  const isRead = (index: number): boolean =>
    log.bytesAfter(index) - log.bytesAfter(sentIndex) + HEARTBEAT_BYTES_MAX >= unreadBytes;
  for (let unread = sentIndex + 1; unread - received > 1; ) {
    const middle = Math.floor((received + unread) / 2);
    if (isRead(middle)) received = middle;
    else unread = middle;
  }
  return received;
}
