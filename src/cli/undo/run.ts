/** The stages of `quorate undo`: compare, confirm, write and report. */
import { byteStringToText, textToByteString } from "../../lib/buffer.nodejs.ts";
import { isTransient, QuorateError, withMessage } from "../../client/error.ts";
import {
  applySteps,
  distinctTargets,
  exceedsBatch,
  keysAt,
  type Send,
  type Step,
  stepsBetween,
  type Target,
} from "../../client/undo.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { historyAt } from "../history/revision-times.ts";
import { Output } from "../output.ts";
import { Progress } from "../progress.ts";
import type { Session } from "../session.ts";
import {
  approve,
  canRevert,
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
  senderOf,
  type Steps,
  writesOf,
} from "../step-preview.ts";
import { pluralize } from "../units.ts";
import type { Selection } from "./command-line.ts";
import { saveSteps } from "./saved-steps.ts";
import { openSource, type Source, type SourceFlags } from "./sources.ts";

export interface UndoFlags extends SourceFlags {
  readonly dryRun?: boolean;
  readonly diff?: boolean;
  readonly yes?: boolean;
  readonly atomic: boolean;
}

export interface UndoSelection extends Selection {
  /** Returns the command that returns the same keys to a revision. */
  readonly commandFor: (revision: number) => string;
}

interface Undo {
  readonly session: Session;
  readonly send: Send;
  readonly selection: UndoSelection;
  readonly targets: readonly Target[];
  readonly source: Source;
  /** The revision that was compared with the source. An undo to it reverts this one. */
  readonly before: number;
  /** The arguments that continue this undo. A time such as `10m` would have moved. */
  readonly again: string;
  readonly showsDiffs: boolean;
  readonly isAtomic: boolean;
}

const SLOW_LINK_ADVICE =
  "on a slow link, add --no-atomic to write in batches of 1 MiB, or raise --timeout";

/** Returns the exit code. Rejects with CommandError, Interrupted, OperatorError or QuorateError. */
export async function undo(
  session: Session,
  selection: UndoSelection,
  flags: UndoFlags,
): Promise<number> {
  const { caller, output } = session;
  const send = senderOf(session);
  const source = await openSource(session, send, flags);
  const { revision: before } = await historyAt(caller);
  const again = flags.to === undefined ? "" : ` with --to ${source.revision}`;
  const targets = targetsOf(selection);
  const showsDiffs = flags.diff === true;
  const isAtomic = flags.atomic;
  const job = { session, send, selection, targets, source, before, again, showsDiffs, isAtomic };
  await warnOfEmptyTargets(job);
  if (flags.dryRun === true) {
    const plan = planOf(job, () => stepsOf(job));
    const counts = await preview(plan, output);
    output.print(planText(plan, counts), ...summaryOf(job, counts, { dry_run: true }));
    await plan.check();
    return EXIT.done;
  }
  const saved = await saveSteps(stepsOf(job));
  try {
    const readSteps = () => saved ?? stepsOf(job);
    const isAll = selection.prefixes.includes("");
    const question = isAll ? "The empty prefix selects all keys. Continue?" : "Continue?";
    await approve(planOf(job, readSteps), output, { yes: flags.yes === true, question });
    return await interruptible((signal) => write(job, readSteps, signal));
  } finally {
    saved?.close();
  }
}

function targetsOf({ prefixes, keys }: Selection): readonly Target[] {
  return distinctTargets([
    ...prefixes.map((prefix) => ({ prefix: textToByteString(prefix) })),
    ...keys.map((key) => ({ key: textToByteString(key) })),
  ]);
}

async function* stepsOf({ send, targets, source, before, showsDiffs }: Undo): AsyncIterable<Step> {
  for (const target of targets) {
    const current = keysAt(send, { ...target, revision: before });
    yield* stepsBetween(source.keys(target), current, { withCurrentValues: showsDiffs });
  }
}

function planOf({ send, targets, source, showsDiffs }: Undo, readSteps: () => Steps): Plan {
  return {
    readSteps,
    purpose: `To return to ${source.label}`,
    diffLabel: showsDiffs ? source.revision : null,
    check: () => requireRoom(send, targets, readSteps()),
  };
}

/** Otherwise a mistyped name would look like one whose keys are unchanged. */
async function warnOfEmptyTargets({ session, send, targets, source, before }: Undo): Promise<void> {
  for (const target of targets) {
    if ((await source.keys(target).next()).done !== true) continue;
    if ((await keysAt(send, { ...target, revision: before }).next()).done !== true) continue;
    const [verb, bytes] =
      "key" in target ? ["is named", target.key] : ["starts with", target.prefix];
    const name = JSON.stringify(byteStringToText(bytes));
    session.warn(`no key ${verb} ${name}, now or at revision ${source.revision}`);
  }
}

async function write(job: Undo, readSteps: () => Steps, signal: AbortSignal): Promise<number> {
  const { output, warn } = job.session;
  const progress = new Progress(new Output(process.stderr));
  const counts = noCounts();
  let isPartial = false;
  // Checked between requests, so that every write that was sent is counted.
  const send: Send = (method, path, body) => {
    signal.throwIfAborted();
    return job.send(method, path, body).catch((error: unknown) => {
      throw exceedsBatch(body) ? withSlowLinkAdvice(error) : error;
    });
  };
  try {
    for await (const { step, result } of applySteps(send, readSteps, { isAtomic: job.isAtomic })) {
      count(counts, step, result);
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
    const isUnknown = error instanceof QuorateError && error.outcome === "unknown";
    if (writesOf(counts) === 0 && !isUnknown) throw error;
    const written = pluralize(writesOf(counts), "key");
    const advice = `run it again${job.again}, or revert it: ${revertCommand(job)}`;
    warn(`the undo to ${job.source.label} stopped after ${written}: ${advice}`);
    if (!(error instanceof QuorateError) || isUnknown) throw error;
    throw new CommandError(error.message, EXIT.partly);
  }
  progress.end();
  const hasWritten = writesOf(counts) > 0;
  const revert =
    hasWritten && (await canRevert(job.session, job.before)) ? revertCommand(job) : null;
  if (hasWritten && revert === null)
    warn(`revision ${job.before} is compacted, so only a backup can revert this undo`);
  const result = resultText(`Undo to ${job.source.label}`, counts);
  const text = revert === null ? result : `${result}\nTo revert it: ${revert}`;
  output.print(text, ...summaryOf(job, counts, { revert }));
  return isPartial ? EXIT.partly : EXIT.done;
}

/** Adds the advice to any error with which a transaction can run out of time. */
function withSlowLinkAdvice(error: unknown): unknown {
  if (!(error instanceof QuorateError)) return error;
  if (!isTransient(error) || error.code === "UNREACHABLE") return error;
  return withMessage(error, `${error.message}; ${SLOW_LINK_ADVICE}`);
}

function revertCommand({ selection, before }: Undo): string {
  return selection.commandFor(before);
}

/** The JSON fields and the raw columns. A further column would end up in a script's last one. */
function summaryOf(
  { selection: { prefixes, keys }, source, before }: Undo,
  counts: Counts,
  outcome: { readonly dry_run: true } | { readonly revert: string | null },
) {
  const revisions = { to_revision: source.revision, previous_revision: before };
  const isOnePrefix = prefixes.length === 1 && keys.length === 0;
  const prefix = isOnePrefix ? prefixes[0] : null;
  const columns = { prefix, ...revisions, ...countFields(counts), ...outcome };
  const data = { ...columns, locks: counts.locks, to_time: source.time };
  return [data, Object.values(columns)] as const;
}
