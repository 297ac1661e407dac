/** Logs the leader's wall clock, from which the store derives the times of revisions. */
import { encodeCommand } from "../../core/kv/commands/command.ts";
import { CLOCK_SKEW_MS } from "../../core/kv/mvcc/wall-clocks.ts";
import type { BeforeProposal } from "../../core/driver/node-deps.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Millis } from "../../lib/clock.ts";

/**
 * How far the logged clock may drift from the wall clock before it is logged again. This bounds the
 * error in a revision's time.
 */
const DRIFT_MS_MAX = 10;

export function timeCommand(unixMs: number): Uint8Array {
  return encodeCommand({ type: "time", unixMs: Math.max(1, Math.floor(unixMs)) });
}

/**
 * Returns the function that a node calls before each proposal. It logs the wall clock before the
 * first proposal of a term, and again after a pause of the process or a step of the clock.
 * `wallClockAt` converts a time of the monotonic clock.
 */
export function wallClockLogger(wallClockAt: (now: Millis) => number): BeforeProposal {
  let logged = { term: -1, offset: 0 };
  return (raft, now) => {
    const { core } = raft;
    if (core.role.kind !== "leader") return;
    const unixMs = wallClockAt(now);
    const offset = unixMs - core.clusterTime();
    if (logged.term === core.term && Math.abs(offset - logged.offset) <= DRIFT_MS_MAX) return;
    // The proposal that follows may be urgent, and must not enter the log without this one.
    const position = raft.propose([timeCommand(unixMs)], now, true);
    if (typeof position !== "string") logged = { term: core.term, offset };
  };
}

/**
 * Called by the leader in each round. Logs a step of the clock even if nobody writes, because the
 * correction of a wrong clock changes the times of earlier revisions.
 */
export function logClockStep(deps: {
  readonly node: Pick<RaftNode<unknown>, "submit" | "clusterTime">;
  readonly store: Pick<KvStore, "times">;
  readonly wallClock?: (() => number) | undefined;
}): void {
  const { node, store, wallClock } = deps;
  const { clocks } = store.times;
  const logged = clocks.timeAt(clocks.after(node.clusterTime()));
  if (logged === null || wallClock === undefined) return;
  // An empty proposal is enough to run `wallClockLogger`.
  if (Math.abs(wallClock() - logged) > CLOCK_SKEW_MS) node.submit([], () => {});
}
