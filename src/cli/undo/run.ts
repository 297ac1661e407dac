/** The stages of `quorate undo`: compare, confirm, write and report. */
import { QuorateError } from "../../client/error.ts";
import type { Steps } from "../../client/undo/undo.ts";
import { isUnknown } from "../../client/undo/undo-commit.ts";
import { exceedsBatch } from "../../client/undo/undo-transactions.ts";
import { applySteps } from "../../client/undo/undo-writes.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { historyAt } from "../history/revision-times.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { saveSteps } from "../steps/saved-steps.ts";
import type { Session } from "../session.ts";
import {
  approve,
  count,
  countFields,
  type Counts,
  formatStep,
  noCounts,
  type Plan,
  planText,
  preview,
  requireRoom,
  resultText,
  writesOf,
} from "../steps/step-preview.ts";
import { senderOf, writingOf } from "../steps/step-writing.ts";
import { pluralize } from "../output/units.ts";
import { adviceAfterStop, undoAdvice } from "./advice.ts";
import type { Selection, UndoPoint } from "./command-line.ts";
import { compare, type Compared, targetsOf } from "./compare.ts";
import { openSource, type SourceFlags } from "./sources.ts";

export interface UndoFlags extends SourceFlags {
  readonly dryRun?: boolean;
  readonly diff?: boolean;
  readonly yes?: boolean;
  readonly atomic: boolean;
}

export interface UndoSelection extends Selection {
  /** Returns the command that undoes the same keys. */
  readonly commandFor: (point: UndoPoint) => string;
}

interface Undo extends Compared {
  readonly session: Session;
  readonly selection: UndoSelection;
  readonly flags: UndoFlags;
}

/** Returns the exit code. Rejects with CommandError, Interrupted, OperatorError or QuorateError. */
export async function undo(
  session: Session,
  selection: UndoSelection,
  flags: UndoFlags,
): Promise<number> {
  const { caller, output, warn } = session;
  const send = senderOf(session);
  const source = await openSource(session, send, flags);
  const { revision: before } = await historyAt(caller);
  const targets = targetsOf(selection);
  const job: Undo = { session, selection, flags, send, targets, source, before };
  const stepsOf = await compare(job, { ...flags, warn });
  if (flags.dryRun === true) {
    const plan = planOf(job, stepsOf);
    const counts = await preview(plan, output);
    output.print(planText(plan, counts), ...summaryOf(job, counts, { dry_run: true }));
    await plan.check();
    return EXIT.done;
  }
  const saved = await saveSteps(stepsOf());
  try {
    const readSteps = (): Steps => saved ?? stepsOf();
    await approve(planOf(job, readSteps), output, { yes: flags.yes === true });
    return await interruptible((signal) => write(job, readSteps, signal));
  } finally {
    saved?.close();
  }
}

function planOf({ send, targets, source, flags }: Undo, readSteps: () => Steps): Plan {
  return {
    readSteps,
    purpose: `To ${flags.change === undefined ? "return to" : "take back"} ${source.label}`,
    diffLabel: flags.diff === true ? source.revision : null,
    check: () => requireRoom(send, targets, readSteps()),
  };
}

async function write(job: Undo, readSteps: () => Steps, signal: AbortSignal): Promise<number> {
  const { session, flags, source, targets, before, selection } = job;
  const { output, warn } = session;
  const progress = new Progress(new Output(process.stderr));
  const counts = noCounts();
  const revisions: number[] = [];
  const written = { revisions, before, commandFor: selection.commandFor };
  const subject = `${flags.change === undefined ? "to" : "of"} ${source.label}`;
  const options = { targets, comparedAt: before, signal, isDivisible: exceedsBatch };
  const writing = writingOf(session, options);
  const outcomes = applySteps(writing, readSteps, { isAtomic: flags.atomic });
  let isPartial = false;
  try {
    for await (const { step, result, revision } of outcomes) {
      count(counts, step, result);
      if (revision !== undefined && revision !== revisions.at(-1)) revisions.push(revision);
      // A key that would have expired by now, and is gone, needs no undo.
      const hasExpired = result === "lease_ended" && step.modRevision === 0;
      isPartial ||= result !== "done" && result !== "lock" && !hasExpired;
      if (result === "done") progress.show(pluralize(writesOf(counts), "key"));
      else {
        progress.end();
        output.printResult(formatStep(step, result));
      }
    }
  } catch (error) {
    progress.end();
    if (revisions.length === 0 && !isUnknown(error)) throw error;
    const total = pluralize(writesOf(counts), "key");
    const state = revisions.length === 0 ? "was not confirmed" : `stopped after ${total}`;
    // A time such as `10m` would have moved.
    const again = flags.to === undefined ? "" : ` with --to ${source.revision}`;
    const revert = adviceAfterStop(written, "revert", isUnknown(error));
    warn(`the undo ${subject} ${state}: run it again${again}, or ${revert}`);
    if (!(error instanceof QuorateError) || isUnknown(error)) throw error;
    throw new CommandError(error.message, EXIT.partly);
  }
  progress.end();
  const advice = await undoAdvice(session, written, { verb: "revert", name: "undo" });
  const text = resultText(`Undo ${subject}`, counts) + advice.text;
  output.print(text, ...summaryOf(job, counts, { revert: advice.command }));
  return isPartial ? EXIT.partly : EXIT.done;
}

/** The JSON fields and the raw columns. A further column would end up in a script's last one. */
function summaryOf(
  { selection: { prefixes, keys }, source, before, flags }: Undo,
  counts: Counts,
  outcome: { readonly dry_run: true } | { readonly revert: string | null },
) {
  const revisions = { to_revision: source.revision, previous_revision: before };
  const isOnePrefix = prefixes.length === 1 && keys.length === 0;
  const prefix = isOnePrefix ? prefixes[0] : null;
  const columns = { prefix, ...revisions, ...countFields(counts), ...outcome };
  // `to_time` is the time of `to_revision`. It is null for an etcd snapshot, which has no times.
  const data = { ...columns, locks: counts.locks, to_time: source.time, change: flags.change };
  return [data, Object.values(columns)] as const;
}
