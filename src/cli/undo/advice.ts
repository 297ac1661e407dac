/** Tells the user how to undo what `undo`, `push` or `copy` has written. */
import { QuorateError } from "../../client/error.ts";
import { historyAt } from "../history/revision-times.ts";
import type { Session } from "../session.ts";
import type { UndoPoint } from "./command-line.ts";

/** What a command has written so far. */
export interface Written {
  /** The revisions of its writes, in order. */
  readonly revisions: readonly number[];
  /** A revision before its first write. */
  readonly before: number;
  /** Returns the command that undoes the keys of this command. */
  readonly commandFor: (point: UndoPoint) => string;
}

export interface UndoAdvice {
  /** Null if there is nothing to undo, or the history lacks the earlier state. */
  readonly command: string | null;
  /** The lines that follow the result in the table format. */
  readonly text: string;
}

const LATER_WRITES = "also reverts later writes to all keys that it selects";

/** `verb` is "undo" or "revert", and `name` is the command that has written. */
export async function undoAdvice(
  session: Session,
  written: Written,
  { verb, name }: { readonly verb: string; readonly name: string },
): Promise<UndoAdvice> {
  if (written.revisions.length === 0) return { command: null, text: "" };
  const point = pointOf(written);
  const earlier = "to" in point ? point.to : point.change - 1;
  if (!(await isInHistory(session, earlier))) {
    session.warn(`revision ${earlier} is compacted, so only a backup can ${verb} this ${name}`);
    return { command: null, text: "" };
  }
  const command = written.commandFor(point);
  const text = `\nTo ${verb} it: ${command}`;
  if ("change" in point) return { command, text };
  const caveat = `took several revisions, so that command ${LATER_WRITES}`;
  if (session.output.format === "table") return { command, text: `${text}\nIt ${caveat}.` };
  session.warn(`the ${name} took several revisions, so undo --to ${earlier} ${LATER_WRITES}`);
  return { command, text };
}

/** The end of the message of a command that has stopped. `isUnknown`: it may have written more. */
export function adviceAfterStop(written: Written, verb: string, isUnknown: boolean): string {
  const point = isUnknown ? { to: written.before } : pointOf(written);
  const caveat = "to" in point ? `, which ${LATER_WRITES}` : "";
  return `${verb} it${caveat}: ${written.commandFor(point)}`;
}

function pointOf({ revisions: [change, ...others], before }: Written): UndoPoint {
  return change === undefined || others.length > 0 ? { to: before } : { change };
}

/** The writes may have needed the space of the history. */
function isInHistory({ caller }: Session, revision: number): Promise<boolean> {
  return historyAt(caller, { revision }).then(
    () => true,
    (error: unknown) => !(error instanceof QuorateError && error.code === "REVISION_COMPACTED"),
  );
}
