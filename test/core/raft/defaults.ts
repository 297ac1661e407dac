/** Defaults for a Raft core in tests: generous limits and an empty disk. */
import type { RaftOptions } from "../../../src/core/raft/options.ts";
import type { SavedState } from "../../../src/core/raft/options.ts";
import { ZERO_POSITION, type Term } from "../../../src/core/raft/types.ts";

export const TICK_MS = 10;

/** RaftOptions without identity, timeouts and randomness. Leader leases are off. */
export const LIMITS = {
  leaseMs: 0,
  tickMs: TICK_MS,
  appendEntriesMax: 10,
  appendBytesMax: 1 << 16,
  window: { bytes: 1 << 16, messages: 10 },
  applyEntriesMax: 100,
  logBytesMax: 1 << 20,
  unappliedBytesMax: 1 << 20,
  unappliedEntriesMax: 100,
} as const satisfies Partial<RaftOptions>;

/** The saved state of a node that has never run. */
export const emptySavedState: SavedState = {
  hardState: { term: 0 as Term, vote: null },
  snapshot: null,
  base: ZERO_POSITION,
  entries: [],
  recoveringAs: null,
};
