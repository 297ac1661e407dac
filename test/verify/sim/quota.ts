/** The storage quota of a simulated cluster, which is temporarily too small in some runs. */
import type { Quota } from "../../../src/core/kv/commands/command.ts";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import type { SwarmOptions } from "./options.ts";

/** A few keys and cached responses fill this quota. */
const SMALL_QUOTA_BYTES = 20_000;

/** Cycles through no quota, a small quota, no quota, and a nearly full disk. */
export function quotaAt(now: number, { roomMs, trouble }: SwarmOptions): Quota {
  if (roomMs === 0 || now >= trouble.lastsMs) return NO_QUOTA;
  const turn = Math.floor(now / roomMs) % 4;
  if (turn === 1) return { ...NO_QUOTA, bytes: SMALL_QUOTA_BYTES };
  return turn === 3 ? { ...NO_QUOTA, isDiskLow: true } : NO_QUOTA;
}
