/**
 * Compacts the history: the leader proposes it when the history is old or large enough, and every
 * node then frees the memory in small steps.
 */
import { encodeCommand } from "../kv/commands/command.ts";
import type { Retention } from "../kv/mvcc/retention.ts";
import type { KvStore } from "../kv/store.ts";
import type { RaftNode } from "../node/node.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import type { Call } from "../request/call.ts";
import { takeTurn } from "../request/slices.ts";
import type { LeaderWatch } from "../cluster/leader-watch.ts";

export interface CompactionDeps {
  readonly node: Pick<RaftNode<unknown>, "submit">;
  readonly store: KvStore;
  readonly leaders: LeaderWatch;
  readonly scheduler: Scheduler;
  /** Null if only clients compact the history. */
  readonly retention: Retention | null;
}

/** The check interval. It is short compared with the retention, which is minutes. */
const INTERVAL_MS = 1_000;
/** Freeing this many changes takes about a millisecond. */
const PURGE_MAX = 2_048;

/** Returns a stop function. */
export function startCompaction(deps: CompactionDeps): () => void {
  const { leaders, store } = deps;
  const clock = deps.scheduler.clockFor("compaction");
  const check = () => {
    stopChecking = clock.after(INTERVAL_MS, check);
    if (leaders.leader === leaders.self) compactIfDue(deps);
  };
  const purge = () => {
    const hasMore = store.purge(PURGE_MAX) === PURGE_MAX;
    stopPurging = clock.after(hasMore ? 0 : INTERVAL_MS, purge);
  };
  let stopChecking = clock.after(INTERVAL_MS, check);
  let stopPurging = clock.after(INTERVAL_MS, purge);
  return () => {
    stopChecking();
    stopPurging();
  };
}

/** Resolves when this node has freed all compacted history. Rejects with a ServiceError. */
export async function whenPurged(
  { store, scheduler }: Pick<CompactionDeps, "store" | "scheduler">,
  call: Call,
): Promise<void> {
  do await takeTurn(scheduler, call);
  while (store.purge(PURGE_MAX) === PURGE_MAX);
}

/**
 * The time of the last command is never ahead of cluster time, so nothing is compacted too early.
 */
function compactIfDue({ node, store, retention }: CompactionDeps): void {
  const revision = retention && store.compactionDue(store.clusterTime, retention);
  if (revision === null) return;
  // If this entry is lost, the next check proposes it again. Compacting twice is harmless.
  node.submit([encodeCommand({ type: "compact", revision })], () => {});
}
