/**
 * Collects the wall clocks that an archive has logged. A time can only be found with the clocks up
 * to the end of the archive, because a later clock may show that an earlier one was wrong.
 */
import { decodeCommand, decodeType } from "../core/kv/commands/command.ts";
import { loggedClock, type WallClock } from "../core/kv/mvcc/wall-clocks.ts";
import type { Entry } from "../core/raft/entry.ts";
import type { ReadPart } from "./part-reader.ts";

/** The clock that an entry logs, or null. */
function clockOf({ kind, data, time }: Entry): WallClock | null {
  if (kind !== "command" || decodeType(data) !== "time") return null;
  const command = decodeCommand(data);
  return command.type === "time" ? loggedClock(command.unixMs, time) : null;
}

/**
 * Joins the clocks of a backup, of the parts after it, and those known from `later` backups. The
 * parts are read only as far as the later clocks do not reach back.
 */
export async function joinClocks(
  backup: { readonly clocks: readonly WallClock[]; readonly index: number; readonly time: number },
  parts: AsyncIterable<ReadPart>,
  later: readonly WallClock[],
): Promise<readonly WallClock[]> {
  const known = later[0]?.since ?? Number.POSITIVE_INFINITY;
  const clocks = [...backup.clocks];
  let { index, time } = backup;
  for await (const { entries } of time < known ? parts : []) {
    for (const entry of entries) {
      if (entry.index <= index) continue;
      ({ index, time } = entry);
      const clock = clockOf(entry);
      if (clock !== null) clocks.push(clock);
    }
    if (time >= known) break;
  }
  return [...clocks.filter(({ since }) => since < known), ...later];
}
