/**
 * Compacts the history: the leader proposes it when the history is old or large enough, and every
 * node then frees the memory in small steps.
 */
import { encodeCommand } from "../kv/command.ts";
import type { Retention } from "../kv/retention.ts";
import type { KvStore } from "../kv/store.ts";
import type { RaftNode } from "../node/node.ts";
import type { Clock, Millis } from "../lib/clock.ts";
import { ServiceError } from "../request/errors.ts";
import type { LeaderWatch } from "../cluster/leader-watch.ts";

export interface CompactionDeps {
  readonly node: Pick<RaftNode<unknown>, "submit">;
  readonly store: KvStore;
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
  /** Null: only clients compact the history. */
  readonly retention: Retention | null;
}

/** The time between two checks, which is short against the minutes that history is kept. */
const INTERVAL_MS = 1_000;
/** To free so many changes takes some milliseconds. */
const PURGE_MAX = 4_096;
/** The time between two steps. So 400,000 changes a second are freed, more than can be written. */
const PURGE_MS = 10;

/** Returns how to stop. */
export function startCompaction(deps: CompactionDeps): () => void {
  const { clock, leaders, store } = deps;
  const look = () => {
    if (leaders.leader === leaders.self) compactIfDue(deps);
    stopLooking = clock.after(INTERVAL_MS, look);
  };
  const purge = () => {
    const hasMore = store.purge(PURGE_MAX) === PURGE_MAX;
    stopPurging = clock.after(hasMore ? PURGE_MS : INTERVAL_MS, purge);
  };
  let stopLooking = clock.after(INTERVAL_MS, look);
  let stopPurging = clock.after(INTERVAL_MS, purge);
  return () => {
    stopLooking();
    stopPurging();
  };
}

/** Resolves when this node has freed all compacted history. Rejects with a ServiceError. */
export async function whenPurged(
  { store, clock }: Pick<CompactionDeps, "store" | "clock">,
  deadline: Millis,
): Promise<void> {
  while (store.purge(PURGE_MAX) === PURGE_MAX) {
    if (clock.now() >= deadline) {
      throw new ServiceError("READ_TIMEOUT", "the compacted history is not freed yet");
    }
    await new Promise<void>((resolve) => clock.after(PURGE_MS, resolve));
  }
}

/**
 * The time of the last command is never ahead of cluster time, so nothing is compacted too early.
 */
function compactIfDue({ node, store, retention }: CompactionDeps): void {
  const revision = retention && store.compactionDue(store.clusterTime, retention);
  if (revision === null) return;
  // If this entry is lost, the next check proposes it again. To compact twice does no harm.
  node.submit([encodeCommand({ type: "compact", revision })], () => {});
}
