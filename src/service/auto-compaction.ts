/**
 * etcd's compaction schedules. Unlike the default retention, they never drop history early because
 * of its size: the history counts towards the quota instead.
 */
import type { Ages } from "../core/kv/mvcc/retention.ts";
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

/** Returns a function that gives the leader the revision to compact now, or null. */
export function compactionSchedule(
  { mode, keep }: CompactionPolicy,
  store: Pick<KvStore, "revision" | "compactRevision">,
  clock: Pick<Clock, "now">,
): (ages: Ages) => number | null {
  const intervalMs =
    mode === "revision" ? REVISION_INTERVAL_MS : Math.min(keep, PERIODIC_INTERVAL_MS_MAX);
  let dueAt = clock.now() + intervalMs;
  return ({ olderThan }) => {
    const now = clock.now();
    if (now < dueAt) return null;
    const oldest = Math.max(store.compactRevision, 1);
    const revision = mode === "revision" ? store.revision - keep : olderThan(keep);
    // In periodic mode, the interval restarts only after a compaction.
    if (revision > oldest || mode === "revision") dueAt = now + intervalMs;
    return revision > oldest ? revision : null;
  };
}
