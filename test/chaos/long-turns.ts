/** Whether a node has blocked its event loop with its own work. */
import { PIECE_MS } from "../../src/server/long-turns.ts";
import type { LogLine } from "../integration/node-process.ts";
import { type Stalls, stalls } from "../stalls.ts";

const HELD = /^the event loop was held for (\d+) ms/;
/** A node logs a long turn two checks after it, and these are late on a busy machine. */
const LOGGED_MS = 500;

/** The warnings of long turns in a log, but for those that a stall of the machine explains. */
export function longTurnsIn(lines: readonly LogLine[], machine: Stalls = stalls): string[] {
  stalls.sample();
  const isOwn = ({ time, msg }: LogLine) => {
    const [ms, at] = [Number(HELD.exec(msg)?.[1] ?? 0), Date.parse(time)];
    return ms - machine.longest(at - LOGGED_MS, at) >= PIECE_MS;
  };
  return lines.filter(isOwn).map(({ msg }) => msg);
}
