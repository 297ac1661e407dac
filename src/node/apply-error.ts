/** The failure of the state machine on a committed entry. */
import { AssertionError } from "../lib/assert.ts";
import type { Position } from "../raft/types.ts";

/** Applying is deterministic, so every node is likely to fail on this entry at every start. */
export class ApplyError extends AssertionError {
  readonly entry: Position & { readonly type: string };

  constructor({ index, term }: Position, type: string, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`cannot apply entry ${index} (term ${term}, command ${type}): ${reason}`, { cause });
    this.entry = { index, term, type };
  }
}
