/**
 * Compacts the history: the leader proposes it when the history is old or large enough, and every
 * node then frees the memory in small steps.
 */
import { encodeCommand } from "../core/kv/commands/command.ts";
import { type Ages, type Retention, RevisionSamples } from "../core/kv/mvcc/retention.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { Millis } from "../lib/clock.ts";
import type { Jobs } from "../lib/jobs.nodejs.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import type { Call } from "../net/request/call.ts";
import { waitForFirstSlice } from "../net/request/slices.ts";
import type { LeaderWatch } from "./leader/leader-watch.ts";
import type { HistoryLimits } from "./reports/member-settings.ts";
import { type CompactionPolicy, compactionSchedule } from "./auto-compaction.ts";

export interface CompactionDeps {
  readonly node: Pick<RaftNode<unknown>, "submit" | "clusterTime">;
  readonly store: KvStore;
  readonly leaders: LeaderWatch;
  readonly scheduler: Scheduler;
  /** The limits on the age and size of the history; null for none. */
  readonly retention: Retention | null;
  /**
   * The largest limits of any member. They replace this node's own, so that a small leader, or one
   * with a short retention, does not trim the history of all members.
   */
  readonly largestLimits?: () => HistoryLimits;
  /** One of etcd's schedules, if the operator has set one. */
  readonly autoCompaction?: CompactionPolicy | null | undefined;
}

/** The check interval. It is short compared with the retention, which is minutes. */
const INTERVAL_MS = 1_000;
/** Freeing this many changes takes about a millisecond. */
const PURGE_MAX = 2_048;

export function startCompaction(deps: CompactionDeps, jobs: Jobs): void {
  const { node, leaders, store, scheduler, retention, autoCompaction } = deps;
  const { clock } = scheduler;
  const schedule = autoCompaction ? compactionSchedule(autoCompaction, store, clock) : null;
  const timeline = new RevisionSamples();
  const propose = (revision: number | null) => {
    // If this entry is lost, a later check proposes another. Compacting twice is harmless.
    if (revision !== null) node.submit([encodeCommand({ type: "compact", revision })], () => {});
  };
  const check = () => {
    const now = clock.now();
    // Followers take samples too, so that a new leader knows the ages.
    timeline.compact(store.compactRevision);
    timeline.note(now, store.revision);
    if (leaders.leader !== leaders.self) return;
    const ages = agesAt(now, timeline, deps);
    if (retention !== null) propose(store.compactionDue(ages, forAllMembers(retention, deps)));
    if (schedule !== null) propose(schedule(ages));
  };
  jobs.every("the compaction check", INTERVAL_MS, () => scheduler.defer("compaction", check));
  let isPurging = false;
  const purge = (): void => {
    isPurging = store.purge(PURGE_MAX) === PURGE_MAX;
    if (isPurging) scheduler.defer("compaction", purge);
  };
  jobs.every("compaction", INTERVAL_MS, () => {
    if (!isPurging) scheduler.defer("compaction", purge);
    isPurging = true;
  });
}

function forAllMembers(own: Retention, { largestLimits }: CompactionDeps): Retention {
  const largest = largestLimits?.();
  if (largest === undefined) return own;
  return {
    ...own,
    ageMs: Math.max(own.ageMs, largest.ageMs),
    keepsSmallHistory: own.keepsSmallHistory === true || largest.keepsSmallHistory,
    bytesMax: Math.max(own.bytesMax, largest.historyBytes),
    largestQuotaBytes: largest.quotaBytes,
  };
}

/**
 * Neither clock runs ahead of real time, so the higher age applies. Cluster time loses the idle
 * time before a restart of a majority, and this node's samples begin at its start.
 */
function agesAt(now: Millis, timeline: RevisionSamples, { node, store }: CompactionDeps): Ages {
  const clusterTime = node.clusterTime();
  const olderThan = (ageMs: number): number =>
    Math.max(
      store.times.revisionBefore(clusterTime - ageMs, store.revision) ?? 0,
      timeline.revisionBefore(now - ageMs) ?? 0,
    );
  return { clusterTime, olderThan };
}

/** Resolves when this node has freed all compacted history. Rejects with a ServiceError. */
export async function whenPurged(
  { store, scheduler }: Pick<CompactionDeps, "store" | "scheduler">,
  call: Call,
): Promise<void> {
  do await waitForFirstSlice(scheduler, call);
  while (store.purge(PURGE_MAX) === PURGE_MAX);
}
