/**
 * Compacts the history on etcd's schedules. Unlike the retention in compaction.ts, it never drops
 * history early because of its size: the history counts towards the quota instead.
 */
import { encodeCommand } from "../kv/commands/command.ts";
import { Timeline } from "../kv/mvcc/retention.ts";
import type { CompactionDeps } from "./compaction.ts";

export interface CompactionPolicy {
  readonly mode: "periodic" | "revision";
  /** The minimum to keep: milliseconds if `periodic`, otherwise revisions. */
  readonly keep: number;
}

const CHECK_MS = 1_000;
/** These intervals match etcd's, because clients rely on history until the next compaction. */
const REVISION_INTERVAL_MS = 300_000;
const PERIODIC_INTERVAL_MS_MAX = 3_600_000;

/**
 * Every node records revisions, so that a new leader keeps the schedule. Returns a stop function.
 */
export function startAutoCompaction(
  { node, store, leaders, scheduler: { clock } }: Omit<CompactionDeps, "retention">,
  { mode, keep }: CompactionPolicy,
): () => void {
  const intervalMs =
    mode === "revision" ? REVISION_INTERVAL_MS : Math.min(keep, PERIODIC_INTERVAL_MS_MAX);
  // Uses this node's clock, because cluster time does not advance while nothing is written.
  const timeline = new Timeline();
  let dueAt = clock.now() + intervalMs;
  let compacted = store.compactRevision;
  const check = () => {
    stop = clock.after(CHECK_MS, check);
    const now = clock.now();
    if (store.compactRevision !== compacted) {
      compacted = store.compactRevision;
      timeline.compact(compacted);
    }
    const oldest = Math.max(compacted, 1);
    if (mode === "periodic" && store.revision > oldest) timeline.note(now, store.revision);
    if (now < dueAt || leaders.leader !== leaders.self) return;
    const revision =
      mode === "revision" ? store.revision - keep : (timeline.revisionBefore(now - keep) ?? 0);
    // In periodic mode, the interval restarts only after a compaction.
    if (revision > oldest || mode === "revision") dueAt = now + intervalMs;
    if (revision > oldest) node.submit([encodeCommand({ type: "compact", revision })], () => {});
  };
  let stop = clock.after(CHECK_MS, check);
  return () => stop();
}
