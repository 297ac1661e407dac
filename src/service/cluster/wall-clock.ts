/** Logs the leader's wall clock, from which the store derives the times of revisions. */
import { encodeCommand } from "../../core/kv/commands/command.ts";
import { FORMAT_4 } from "../../core/kv/format.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Millis } from "../../lib/clock.ts";
import type { Raft } from "../../core/raft/raft.ts";

/**
 * How far the logged clock may drift from the wall clock before it is logged again. This bounds the
 * error in a revision's time, before rounding to a second.
 */
const DRIFT_MS_MAX = 100;

export function timeCommand(unixMs: number): Uint8Array {
  return encodeCommand({ type: "time", unixMs: Math.max(1, Math.floor(unixMs)) });
}

/**
 * Returns the function that a node calls before each proposal. It logs the wall clock before the
 * first proposal of a term, and again after a pause of the process or a step of the clock. An idle
 * cluster needs no such entry.
 */
export function wallClockLogger(
  store: Pick<KvStore, "format">,
  wallClock: () => number,
): (raft: Raft, now: Millis) => void {
  let logged = { term: -1, offset: 0 };
  return (raft, now) => {
    const { core } = raft;
    if (core.role.kind !== "leader" || store.format < FORMAT_4) return;
    core.now = now;
    const unixMs = wallClock();
    const offset = unixMs - core.clusterTime();
    if (logged.term === core.term && Math.abs(offset - logged.offset) <= DRIFT_MS_MAX) return;
    const position = raft.propose([timeCommand(unixMs)], now);
    if (typeof position !== "string") logged = { term: core.term, offset };
  };
}
