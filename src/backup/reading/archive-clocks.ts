/**
 * Collects the wall clocks that an archive has logged. A time can only be found with the clocks up
 * to the end of the archive, because a later clock may show that an earlier one was wrong.
 *
 * The last clock may have jumped forward over the requested time. If the entries after that clock
 * are missing, they may have had its correction, so a restore to that time is refused.
 */
import { isDeepStrictEqual } from "node:util";
import { decodeCommand, decodeType } from "../../core/kv/commands/command.ts";
import {
  CLOCK_SKEW_MS,
  loggedClock,
  type WallClock,
  WallClocks,
} from "../../core/kv/mvcc/wall-clocks.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Entry } from "../../core/raft/entry.ts";
import type { EntryId } from "../layout/archive-format.ts";
import type { ReadPart } from "./part-reader.ts";

/** The clock that an entry logs, or null. */
function clockOf({ kind, data, time }: Entry): WallClock | null {
  if (kind !== "command" || decodeType(data) !== "time") return null;
  const command = decodeCommand(data);
  return command.type === "time" ? loggedClock(command.unixMs, time) : null;
}

/** The clocks of one generation. Every term logs one, so they also identify its log. */
export interface LogClocks {
  readonly generation: number;
  readonly bumpRevision: number;
  readonly clocks: readonly WallClock[];
  /** The cluster time up to which no clock is missing. */
  readonly until: number;
  /** Whether entries after the last clock are missing. They may have corrected it. */
  readonly isLastInDoubt: boolean;
}

/** Reads the clocks of a backup, and of the parts after it up to the cluster time `needed`. */
export async function readClocks(
  { store, meta, generation }: { store: KvStore; meta: EntryId; generation: number },
  parts: AsyncIterable<ReadPart>,
  needed = Number.POSITIVE_INFINITY,
): Promise<LogClocks> {
  const clocks = [...store.times.clocks.logged];
  let [last, unbroken] = [meta, meta];
  let isLastInDoubt = false;
  for await (const { entries } of last.time < needed ? parts : []) {
    for (const entry of entries) {
      if (entry.index <= last.index) continue;
      if (entry.index > last.index + 1) isLastInDoubt = true;
      last = entry;
      if (entry.index === unbroken.index + 1) unbroken = entry;
      const clock = clockOf(entry);
      if (clock !== null) clocks.push(clock);
      isLastInDoubt &&= clock === null;
    }
    if (last.time >= needed) break;
  }
  return {
    generation,
    bumpRevision: store.bumpRevision,
    clocks,
    until: unbroken.time,
    isLastInDoubt,
  };
}

/** Whether the last clock has jumped over `time`, and a hole hides whether that was an outage. */
export function isInDoubtfulJump({ clocks, isLastInDoubt }: LogClocks, time: number): boolean {
  const last = clocks.at(-1);
  if (!isLastInDoubt || last === undefined) return false;
  const isBeforeLast = time < last.since + last.offset - CLOCK_SKEW_MS;
  return isBeforeLast && new WallClocks(clocks).rangeOf(time).from === last.since;
}

/** Returns false for two logs, as after a rollback that the location has recorded as a gap. */
export function isOneLog(one: LogClocks, other: LogClocks): boolean {
  if (one.generation === other.generation) return true;
  const from = Math.max(one.clocks[0]?.since ?? 0, other.clocks[0]?.since ?? 0);
  const until = Math.min(one.until, other.until);
  const sharedOf = ({ clocks }: LogClocks): readonly WallClock[] =>
    clocks.filter(({ since }) => since > from && since <= until);
  return (
    one.bumpRevision === other.bumpRevision && isDeepStrictEqual(sharedOf(one), sharedOf(other))
  );
}

/** Adds the clocks from later backups, if those continue the same log. */
export function joinClocks(own: LogClocks, later: LogClocks | null): LogClocks {
  if (later === null || !isOneLog(own, later)) return own;
  const known = later.clocks[0]?.since ?? Number.POSITIVE_INFINITY;
  const clocks = [...own.clocks.filter(({ since }) => since < known), ...later.clocks];
  return { ...own, clocks, isLastInDoubt: later.isLastInDoubt };
}
