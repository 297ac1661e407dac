/** How much the members of a simulated cluster can hold: in some runs, for a while, too little. */
import type { Quota } from "../../src/kv/commands/command.ts";
import { NO_QUOTA } from "../../src/kv/quota.ts";
import type { SwarmOptions } from "./options.ts";

/** Some keys and replies fill it. */
const LITTLE_BYTES = 20_000;

/** Plenty, little memory, plenty again, and a disk that is nearly full, in turns. */
export function roomAt(now: number, { roomMs, trouble }: SwarmOptions): Quota {
  if (roomMs === 0 || now >= trouble.lastsMs) return NO_QUOTA;
  const turn = Math.floor(now / roomMs) % 4;
  if (turn === 1) return { ...NO_QUOTA, bytes: LITTLE_BYTES };
  return turn === 3 ? { ...NO_QUOTA, isDiskLow: true } : NO_QUOTA;
}
