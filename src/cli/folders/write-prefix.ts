/** The stages that `push` and `copy` share after their comparison: confirm, write and report. */
import { QuorateError } from "../../client/error.ts";
import {
  bytesToWrite,
  checkWritable,
  type Send,
  type Step,
  transactionOf,
} from "../../client/undo.ts";
import { TXN_LENGTH_MAX } from "../../core/kv/commands/operation.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import type { Progress } from "../progress.ts";
import type { Session } from "../session.ts";
import {
  approve,
  canRevert,
  count,
  countFields,
  type Counts,
  formatKey,
  formatStep,
  noCounts,
  type Plan,
  planText,
  preview,
  requireRoom,
  resultText,
  senderOf,
  writesOf,
} from "../step-preview.ts";
import { formatSize, pluralize } from "../units.ts";

export interface WriteFlags {
  readonly delete?: boolean;
  readonly exclude?: readonly string[];
  readonly dryRun?: boolean;
  readonly diff?: boolean;
  readonly exitCode?: boolean;
  readonly yes?: boolean;
  readonly atomic: boolean;
}

export interface Destination {
  readonly prefix: string;
  /** Returns the command that returns the written prefixes to a revision. */
  readonly commandFor: (revision: number) => string;
}

/** The differences between the source and the keys at `revision`. */
export interface Comparison {
  readonly revision: number;
  readonly steps: readonly Step[];
  readonly transactions: readonly (readonly Step[])[];
  /** Whether it skips a key that the user probably wants to be written or deleted. */
  readonly isPartial: boolean;
}

interface Job {
  readonly session: Session;
  readonly send: Send;
  readonly progress: Progress;
  readonly flags: WriteFlags;
  readonly given: Destination;
  /** The prefix of `given`, as a byte string. */
  readonly prefix: string;
  readonly name: "push" | "copy" | "move";
  /** The folder or the prefix that the values come from. */
  readonly source: string;
  /** Names the new values in diffs. */
  readonly diffLabel: string;
  /** Creates the error for a key whose value cannot be written. */
  readonly refusal: (key: string, problem: string) => CommandError;
}

/** The revisions before the first write and after the last one. */
interface Written {
  readonly before: number;
  readonly after: number;
}

/** Returns the exit code. Rejects with CommandError, Interrupted or QuorateError. */
export async function writePrefix(comparison: Comparison, job: Job): Promise<number> {
  const { session, given, flags } = job;
  const plan: Plan = {
    readSteps: () => comparison.steps,
    purpose: `To ${job.name} ${job.source} to ${given.prefix}`,
    diffLabel: flags.diff === true ? job.diffLabel : null,
    check: () => check(job, comparison),
  };
  const exitCode = comparison.isPartial ? EXIT.partly : EXIT.done;
  if (flags.dryRun === true) {
    const counts = await preview(plan, session.output);
    const summary = { prefix: given.prefix, ...countFields(counts), dry_run: true };
    session.output.print(planText(plan, counts), summary);
    const differs = flags.exitCode === true && writesOf(counts) > 0;
    await plan.check().catch((error: unknown) => {
      // The exit code reports differences even if they cannot be written.
      if (!differs || !(error instanceof CommandError)) throw error;
      session.warn(error.message);
    });
    return differs ? EXIT.no : exitCode;
  }
  await approve(plan, session.output, { yes: flags.yes === true, question: "Continue?" });
  const written = await interruptible((signal) => write(job, comparison, signal));
  await report(job, comparison, written);
  return exitCode;
}

/** Rejects with CommandError if the cluster would refuse any of the transactions. */
async function check(job: Job, { transactions }: Comparison): Promise<void> {
  const writes = transactions.flat();
  if (writes.length === 0) return;
  const puts = writes.filter(({ action }) => action !== "delete");
  if (puts.length > 0) await requireAcceptedSize(job, puts);
  if (transactions.length > 1 && job.flags.atomic) {
    const needed = `${pluralize(writes.length, "change")} of ${formatSize(bytesToWrite(writes))}`;
    const limit = `one transaction holds ${TXN_LENGTH_MAX} changes and nearly 6 MiB`;
    throw new CommandError(`there are ${needed}, but ${limit}: add --no-atomic`, EXIT.failed);
  }
  // The deletes of a later transaction free no space for the puts. Those of a move's source do.
  const isLater = ({ action, key }: Step): boolean =>
    transactions.length > 1 && action === "delete" && key.startsWith(job.prefix);
  await requireRoom(
    job.send,
    [{ prefix: job.prefix }],
    writes.filter((step) => !isLater(step)),
  );
}

/** No route reports the limit of a value, so the largest one is tried without being written. */
async function requireAcceptedSize(job: Job, puts: readonly Step[]): Promise<void> {
  const { session, flags } = job;
  const largest = puts.reduce((a, b) => (b.value.length > a.value.length ? b : a));
  try {
    // It is sent as a read, because its outcome is never unknown.
    await checkWritable(senderOf(session, "read"), [largest]);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    // A preview needs only the permission to read, and the check of the quotas explains more.
    const isDeniedPreview = flags.dryRun === true && error.code === "PERMISSION_DENIED";
    if (isDeniedPreview || error.code === "NO_SPACE") return;
    if (error.status !== 413) throw error;
    throw job.refusal(largest.key, `is too large (${error.message})`);
  }
}

/** Resolves to null if there is nothing to write. */
async function write(
  job: Job,
  { transactions, revision: compared }: Comparison,
  signal: AbortSignal,
): Promise<Written | null> {
  const { session, given, progress } = job;
  let written: Written | null = null;
  let total = 0;
  try {
    for (const steps of transactions) {
      signal.throwIfAborted();
      const after = await writeTransaction(job, steps);
      const before: number = written?.before ?? after - 1;
      written = { before, after };
      total += steps.length;
      progress.show(`writing ${pluralize(total, "key")}`);
    }
    progress.end();
    return written;
  } catch (error) {
    progress.end();
    const isUnknown = error instanceof QuorateError && error.outcome === "unknown";
    if (written === null && !isUnknown) throw error;
    const state = total === 0 ? "was not confirmed" : `stopped after ${pluralize(total, "key")}`;
    const revert = given.commandFor(written?.before ?? compared);
    session.warn(`the ${job.name} ${state}: run it again, or undo it: ${revert}`);
    const isRefusal = error instanceof QuorateError || error instanceof CommandError;
    throw isRefusal && !isUnknown ? new CommandError(error.message, EXIT.partly) : error;
  }
}

/** Resolves to the revision of the write. */
async function writeTransaction({ send, session }: Job, steps: readonly Step[]): Promise<number> {
  const txn = transactionOf(steps);
  const expired = steps[txn.success.indexOf(null)];
  if (expired !== undefined)
    throw conflictError(`the source of ${formatKey(expired.key).name} has expired`);
  const result = await send("POST", "/v1/txn", txn);
  const { succeeded, revision } = result as { succeeded: boolean; revision: number };
  if (succeeded) return revision;
  // The conflict is certain, even if the key cannot be read.
  const changed = await findChanged(session, steps).catch(() => undefined);
  throw conflictError(
    `${changed === undefined ? "a key" : formatKey(changed.key).name} has changed`,
  );
}

function conflictError(cause: string): CommandError {
  const text = `${cause} since the comparison, so the transaction was not applied`;
  return new CommandError(`${text}: review the change with --dry-run --diff`, EXIT.no);
}

async function findChanged({ client }: Session, steps: readonly Step[]): Promise<Step | undefined> {
  const success = steps.map(({ key }) => {
    return { get: { key: btoa(key), keyEncoding: "base64", keysOnly: true } } as const;
  });
  const { results } = await client.txn({ success });
  const revisions = results.map((each) => ("get" in each ? each.get.items[0]?.modRevision : 0));
  return steps.find(({ modRevision }, at) => modRevision !== (revisions[at] ?? 0));
}

async function report(job: Job, comparison: Comparison, written: Written | null): Promise<void> {
  const { session, given } = job;
  // A script captures the raw output of a copy, which is only the revision for an undo.
  const isBare = job.name !== "push" && session.output.format === "raw";
  const counts: Counts = noCounts();
  for (const step of comparison.steps) {
    count(counts, step, step.reason ?? "done");
    if (step.reason === undefined) continue;
    const skipped = formatStep(step, step.reason);
    if (isBare) session.warn(skipped.text);
    else session.output.printResult(skipped);
  }
  const isRevertible = written !== null && (await canRevert(session, written.before));
  const undo = isRevertible ? given.commandFor(written.before) : null;
  if (written !== null && undo === null) {
    session.warn(
      `revision ${written.before} is compacted, so only a backup can undo this ${job.name}`,
    );
  }
  const revision = written?.after ?? comparison.revision;
  const verb = writesOf(counts) === 0 ? "is unchanged" : "is written";
  const result = resultText(`${given.prefix} ${verb} at revision ${revision}`, counts);
  const text = undo === null ? result : `${result}\nTo undo it: ${undo}`;
  const columns = { prefix: given.prefix, ...countFields(counts), revision, undo };
  const previous = written?.before ?? revision;
  const raw = isBare ? [previous] : Object.values(columns);
  session.output.print(text, { ...columns, previous_revision: previous }, raw);
}
