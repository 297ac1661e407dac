/** The stages that `push` and `copy` share after their comparison: confirm, write and report. */
import { QuorateError, withMessage } from "../../client/error.ts";
import { TXN_ITEMS_MAX, TXN_JSON_BYTES_MAX, isLongTxn } from "../../client/txn-limits.ts";
import type { Send, Step, Steps, Target } from "../../client/undo/undo.ts";
import {
  changedSteps,
  commit,
  dryRun,
  isUnknown,
  type Writing,
} from "../../client/undo/undo-commit.ts";
import {
  asOneTransaction,
  BATCH_CHANGES_MAX,
  batchesOf,
  byRank,
  transactionOf,
  withRemoval,
  WriteSize,
} from "../../client/undo/undo-transactions.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import type { Progress } from "../output/progress.ts";
import { keepSteps, saveSteps } from "../steps/saved-steps.ts";
import type { Session } from "../session.ts";
import {
  approve,
  count,
  countFields,
  formatKey,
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
import { adviceAfterStop, undoAdvice, type Written } from "../undo/advice.ts";
import { pluralize } from "../output/units.ts";

export interface WriteFlags {
  readonly delete?: boolean;
  readonly exclude?: readonly string[];
  readonly dryRun?: boolean;
  readonly diff?: boolean;
  readonly exitCode?: boolean;
  readonly yes?: boolean;
  readonly atomic: boolean;
}

export interface Destination extends Pick<Written, "commandFor"> {
  readonly prefix: string;
}

/** The differences between the source and the keys at `revision`. */
export interface Comparison {
  readonly revision: number;
  /** The revision at which a copy reads its source. */
  readonly sourceRevision?: number;
  /** Compares the keys while it yields, so it holds few of them in memory. */
  readonly steps: () => AsyncGenerator<Step, void>;
  /** Whether the user probably wants a skipped key to be written or deleted. */
  readonly isMissed: (skipped: Step) => boolean;
  /** The refusal if the steps need several transactions, even with `--no-atomic`. */
  readonly refusalToDivide?: CommandError | undefined;
}

/** A finished comparison. */
interface Changes extends Comparison {
  readonly readSteps: () => Steps;
  /** All writes, if they are one transaction. */
  readonly whole: readonly Step[] | null;
}

interface Job {
  readonly session: Session;
  readonly send: Send;
  readonly progress: Progress;
  readonly flags: WriteFlags;
  readonly given: Destination;
  /** The prefix of `given`, as a byte string. */
  readonly prefix: string;
  /** The prefixes that it writes. */
  readonly targets: readonly Target[];
  readonly name: "push" | "copy" | "move";
  /** The folder or the prefix that the values come from. */
  readonly source: string;
  /** Names the new values in diffs. */
  readonly diffLabel: string;
  /** Creates the error for a key whose value cannot be written. */
  readonly refusal: (key: string, problem: string) => CommandError;
}

/** Returns the exit code. Rejects with CommandError, Interrupted or QuorateError. */
export async function writePrefix(comparison: Comparison, job: Job): Promise<number> {
  const { flags, progress } = job;
  // A preview lists all changes, even if they do not fit.
  const refusal = flags.dryRun === true ? null : refusalToDivide(job, comparison);
  const compare = (): AsyncGenerator<Step, void> =>
    refusal === null ? comparison.steps() : whileFitting(comparison.steps(), refusal);
  // Comparing again later would fail once the first writes have compacted the revision.
  const saved = await saveSteps(compare())
    .then((steps) => steps ?? keepSteps(compare()))
    .finally(() => progress.end());
  try {
    const readSteps = (): Steps => saved;
    const changesMax = flags.atomic ? TXN_ITEMS_MAX : BATCH_CHANGES_MAX;
    const whole = await asOneTransaction(readSteps(), changesMax);
    const changes = { ...comparison, readSteps, whole };
    const plan = planOf(job, changes);
    if (flags.dryRun === true) return await showPlan(job, changes, plan);
    await approve(plan, job.session.output, { yes: flags.yes === true });
    const written = await interruptible((signal) => write(job, changes, signal));
    await report(job, changes, written);
    return await exitCodeOf(changes);
  } finally {
    saved.close();
  }
}

/** Returns null if the steps may take several transactions. */
function refusalToDivide({ flags }: Job, comparison: Comparison): CommandError | null {
  if (comparison.refusalToDivide !== undefined) return comparison.refusalToDivide;
  if (!flags.atomic) return null;
  const limit = `${TXN_ITEMS_MAX} changes and ${TXN_JSON_BYTES_MAX / 2 ** 20} MiB in base64`;
  const text = `the changes do not fit one transaction, which holds ${limit}`;
  return new CommandError(`${text}: add --no-atomic`, EXIT.failed);
}

/** Ends the comparison with `refusal` as soon as the steps exceed one transaction. */
async function* whileFitting(steps: Steps, refusal: CommandError): AsyncGenerator<Step, void> {
  const size = new WriteSize();
  for await (const step of steps) {
    size.add(step);
    if (size.exceeds()) throw refusal;
    yield step;
  }
}

function planOf(job: Job, changes: Changes): Plan {
  const { sourceRevision } = changes;
  const at = sourceRevision === undefined ? "" : ` at revision ${sourceRevision}`;
  return {
    readSteps: () => allStepsOf(changes),
    purpose: `To ${job.name} ${job.source}${at} to ${job.given.prefix}`,
    diffLabel: job.flags.diff === true ? job.diffLabel : null,
    check: () => check(job, changes),
  };
}

async function* allStepsOf({ readSteps }: Changes): AsyncGenerator<Step, void> {
  for await (const step of readSteps()) yield* withRemoval(step);
}

async function showPlan(
  { session, given, flags }: Job,
  changes: Changes,
  plan: Plan,
): Promise<number> {
  const counts = await preview(plan, session.output);
  const columns = { prefix: given.prefix, ...countFields(counts), dry_run: true };
  const data = { ...columns, source_revision: changes.sourceRevision };
  session.output.print(planText(plan, counts), data, Object.values(columns));
  const differs = flags.exitCode === true && writesOf(counts) > 0;
  await plan.check().catch((error: unknown) => {
    // The exit code reports differences even if they cannot be written.
    if (!differs || !(error instanceof CommandError)) throw error;
    session.warn(error.message);
  });
  return differs ? EXIT.no : exitCodeOf(changes);
}

async function exitCodeOf({ readSteps, isMissed }: Changes): Promise<number> {
  for await (const step of readSteps()) {
    if (step.action === "skip" && isMissed(step)) return EXIT.partly;
  }
  return EXIT.done;
}

/** Rejects with CommandError if the cluster would refuse any of the transactions. */
async function check(job: Job, changes: Changes): Promise<void> {
  const { whole } = changes;
  if (whole?.length === 0) return;
  await requireAcceptedSize(job, changes.readSteps());
  const refusal = whole === null ? refusalToDivide(job, changes) : null;
  if (refusal !== null) throw refusal;
  await requireRoom(job.send, [{ prefix: job.prefix }], whole ?? untilLastPut(changes));
}

/** The deletes of a later transaction free no space for the puts. Those of a move's source do. */
async function* untilLastPut({ readSteps }: Changes): AsyncGenerator<Step, void> {
  for await (const step of readSteps()) if (step.action !== "delete") yield* withRemoval(step);
}

/** No route reports the limit of a value, so the largest one is tried without being written. */
async function requireAcceptedSize(job: Job, steps: Steps): Promise<void> {
  const { session, flags } = job;
  let largest: Step | null = null;
  for await (const step of steps) {
    const isPut = step.action === "create" || step.action === "update";
    if (isPut && step.value.length > (largest?.value.length ?? -1)) largest = step;
  }
  if (largest === null) return;
  try {
    await dryRun(senderOf(session, true), [{ ...largest, lease: null }]);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    // A preview needs only the permission to read, and the check of the quotas explains more.
    const isDeniedPreview = flags.dryRun === true && error.code === "PERMISSION_DENIED";
    if (isDeniedPreview || error.code === "NO_SPACE") return;
    if (error.status !== 413) throw error;
    throw job.refusal(largest.key, `is too large (${error.message})`);
  }
}

/**
 * Among several transactions, deletes come last, so that a renamed file is never missing. Values
 * that shrink come first, so that the quota is fullest after the last put.
 */
function rankOf({ action, bytes, currentBytes }: Step): number {
  if (action === "delete") return 2;
  return bytes <= currentBytes ? 0 : 1;
}

async function write(job: Job, changes: Changes, signal: AbortSignal): Promise<Written> {
  const { session, given, targets, progress } = job;
  const { whole, readSteps, revision: comparedAt } = changes;
  const writing = writingOf(session, { targets, comparedAt, signal, isDivisible: isLongTxn });
  const revisions: number[] = [];
  const written = (): Written => {
    const before = revisions[0] === undefined ? comparedAt : revisions[0] - 1;
    return { revisions, before, commandFor: given.commandFor };
  };
  let total = 0;
  try {
    for await (const steps of whole === null ? batchesOf(byRank(readSteps, rankOf)) : [whole]) {
      if (steps.length > 0) revisions.push(await writeTransaction(writing, steps));
      total += steps.length;
      progress.show(`writing ${pluralize(total, "key")}`);
    }
    progress.end();
    return written();
  } catch (error) {
    progress.end();
    if (revisions.length === 0 && !isUnknown(error)) throw withSpaceAdvice(job, error);
    const state = total === 0 ? "was not confirmed" : `stopped after ${pluralize(total, "key")}`;
    const undo = adviceAfterStop(written(), "undo", isUnknown(error));
    session.warn(`the ${job.name} ${state}: run it again, or ${undo}`);
    const isRefusal = error instanceof QuorateError || error instanceof CommandError;
    throw isRefusal && !isUnknown(error) ? new CommandError(error.message, EXIT.partly) : error;
  }
}

/** The cluster's quota counts the puts of a transaction before its deletes. */
function withSpaceAdvice({ name, flags }: Job, error: unknown): unknown {
  const isFull = error instanceof QuorateError && error.code === "NO_SPACE";
  if (!isFull || name !== "move" || !flags.atomic) return error;
  return withMessage(error, `${error.message}; with --no-atomic, a large move needs less space`);
}

/** Resolves to the revision of the write. */
async function writeTransaction(writing: Writing, steps: readonly Step[]): Promise<number> {
  const txn = transactionOf(steps);
  const expired = steps[txn.success.indexOf(null)];
  if (expired !== undefined)
    throw conflictError(`the source of ${formatKey(expired.key).name} has expired`);
  const revision = await commit(writing, steps, txn);
  if (revision !== null) return revision;
  // The conflict is certain, even if the key cannot be read.
  const [changed] = await changedSteps(writing.send, steps).catch(() => []);
  throw conflictError(
    `${changed === undefined ? "a key" : formatKey(changed.key).name} has changed`,
  );
}

function conflictError(cause: string): CommandError {
  const text = `${cause} since the comparison, so the transaction was not applied`;
  return new CommandError(`${text}: review the change with --dry-run --diff`, EXIT.no);
}

async function report(job: Job, changes: Changes, written: Written): Promise<void> {
  const { session, given } = job;
  // A script captures the raw output of a copy, which is only the revision for an undo.
  const isBare = job.name !== "push" && session.output.format === "raw";
  const counts = noCounts();
  for await (const step of allStepsOf(changes)) {
    count(counts, step, step.reason ?? "done");
    if (step.reason === undefined) continue;
    const skipped = formatStep(step, step.reason);
    if (isBare) session.warn(skipped.text);
    else session.output.printResult(skipped);
  }
  const advice = await undoAdvice(session, written, { verb: "undo", name: job.name });
  const revision = written.revisions.at(-1) ?? changes.revision;
  const verb = writesOf(counts) === 0 ? "is unchanged" : "is written";
  const text = resultText(`${given.prefix} ${verb} at revision ${revision}`, counts) + advice.text;
  const columns = { prefix: given.prefix, ...countFields(counts), revision, undo: advice.command };
  const revisions = { previous_revision: written.before, source_revision: changes.sourceRevision };
  const raw = isBare ? [written.before] : Object.values(columns);
  session.output.print(text, { ...columns, ...revisions }, raw);
}
