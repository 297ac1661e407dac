/**
 * etcd's compaction schedules. Unlike the default retention, they never drop history early because
 * of its size: the history counts towards the quota instead.
 */
import { Timeline } from "../core/kv/mvcc/retention.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { Clock } from "../lib/clock.ts";

export interface CompactionPolicy {
  readonly mode: "periodic" | "revision";
  /** The minimum to keep: milliseconds if `periodic`, otherwise revisions. */
  readonly keep: number;
}

/** These intervals match etcd's, because clients rely on history until the next compaction. */
const REVISION_INTERVAL_MS = 300_000;
const PERIODIC_INTERVAL_MS_MAX = 3_600_000;

/**
 * Returns a function that gives the revision to compact now, or null. Every node must call it
 * regularly, because it records revisions so that a new leader keeps the schedule.
 */
export function compactionSchedule(
  { mode, keep }: CompactionPolicy,
  store: Pick<KvStore, "revision" | "compactRevision">,
  clock: Pick<Clock, "now">,
): (isLeader: boolean) => number | null {
  const intervalMs =
    mode === "revision" ? REVISION_INTERVAL_MS : Math.min(keep, PERIODIC_INTERVAL_MS_MAX);
  // Uses this node's clock, because cluster time does not advance while nothing is written.
  const timeline = new Timeline();
  let dueAt = clock.now() + intervalMs;
  let compacted = store.compactRevision;
  return (isLeader) => {
    const now = clock.now();
    if (store.compactRevision !== compacted) {
      compacted = store.compactRevision;
      timeline.compact(compacted);
    }
    const oldest = Math.max(compacted, 1);
    if (mode === "periodic" && store.revision > oldest) timeline.note(now, store.revision);
    if (now < dueAt || !isLeader) return null;
    const revision =
      mode === "revision" ? store.revision - keep : (timeline.revisionBefore(now - keep) ?? 0);
    // In periodic mode, the interval restarts only after a compaction.
    if (revision > oldest || mode === "revision") dueAt = now + intervalMs;
    return revision > oldest ? revision : null;
  };
}
