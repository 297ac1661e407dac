/** The failure of the state machine on a committed entry. */
import { AssertionError } from "../../lib/assert.ts";
import { NewerFormatError } from "../../lib/bytes.ts";
import type { Entry } from "../raft/entry.ts";
import type { Position } from "../raft/types.ts";
import type { StateMachine } from "./interfaces.ts";

/** Applying is deterministic, so every node is likely to fail on this entry at every start. */
export class ApplyError extends AssertionError {
  readonly entry: Position & { readonly type: string };

  constructor({ index, term }: Position, type: string, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`cannot apply entry ${index} (term ${term}, command ${type}): ${reason}`, { cause });
    this.entry = { index, term, type };
  }
}

/** Wraps the error in an ApplyError, unless the command is valid but needs a newer version. */
export function toApplyError(
  error: unknown,
  entry: Entry | null,
  machine: Pick<StateMachine<unknown>, "typeOf">,
): unknown {
  if (entry === null || (error instanceof Error && error.cause instanceof NewerFormatError))
    return error;
  return new ApplyError(entry, machine.typeOf(entry.data), error);
}
