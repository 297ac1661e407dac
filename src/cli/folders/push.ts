/** The stages of `quorate push`: read, compare, confirm, write and report. */
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { QuorateError } from "../../client/error.ts";
import {
  bytesToWrite,
  checkWritable,
  keysAt,
  type KeyState,
  type Send,
  type Step,
  stepsBetween,
  transactionOf,
} from "../../client/undo.ts";
import { TXN_LENGTH_MAX } from "../../core/kv/commands/operation.ts";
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
  writesOf,
} from "../step-preview.ts";
import { formatSize, pluralize } from "../units.ts";
import { exclusionsOf } from "./exclusions.ts";
import { Folder } from "./folder.ts";
import { isReserved, segmentsOf } from "./names.ts";
import { refuseIgnoredFiles } from "./push-ignored.ts";
import { type FolderContent, readFolder, type SourceOptions } from "./push-source.ts";
import { transactionsOf } from "./push-transactions.ts";

export interface PushFlags {
  readonly delete?: boolean;
  readonly exclude?: readonly string[];
  readonly includeIgnored?: boolean;
  readonly dryRun?: boolean;
  readonly diff?: boolean;
  readonly yes?: boolean;
  readonly atomic: boolean;
}

export interface PushArguments {
  readonly folder: string;
  readonly prefix: string;
  /** Returns the command that returns the prefix to a revision. */
  readonly commandFor: (revision: number) => string;
}

interface Push extends SourceOptions {
  readonly session: Session;
  readonly send: Send;
  readonly given: PushArguments;
  readonly flags: PushFlags;
  readonly folder: Folder;
}

/** The differences between the folder and the keys at `revision`. */
interface Comparison {
  readonly revision: number;
  readonly steps: readonly Step[];
  readonly transactions: readonly (readonly Step[])[];
  /** Whether it skips a file whose key belongs to a lock, or a key that may be an ordinary one. */
  readonly isPartial: boolean;
}

/** The revisions before the first write and after the last one. */
interface Written {
  readonly before: number;
  readonly after: number;
}

/** Returns the exit code. Rejects with CommandError, Interrupted or QuorateError. */
export async function push(
  session: Session,
  given: PushArguments,
  flags: PushFlags,
): Promise<number> {
  const job: Push = {
    session,
    given,
    flags,
    send: senderOf(session),
    folder: new Folder(given.folder),
    prefix: textToByteString(given.prefix),
    isExcluded: await exclusionsOf(flags.exclude, session.warn),
    progress: new Progress(new Output(process.stderr)),
  };
  const comparison = await compare(job).finally(() => job.progress.end());
  const plan: Plan = {
    readSteps: () => comparison.steps,
    purpose: `To push ${given.folder} to ${given.prefix}`,
    diffLabel: flags.diff === true ? "file" : null,
    check: () => check(job, comparison),
  };
  const exitCode = comparison.isPartial ? EXIT.partly : EXIT.done;
  if (flags.dryRun === true) {
    const counts = await preview(plan, session.output);
    const summary = { prefix: given.prefix, ...countFields(counts), dry_run: true };
    session.output.print(planText(plan, counts), summary);
    await plan.check();
    return exitCode;
  }
  await approve(plan, session.output, { yes: flags.yes === true, question: "Continue?" });
  const written = await interruptible((signal) => write(job, comparison, signal));
  await report(job, comparison, written);
  return exitCode;
}

async function compare(job: Push): Promise<Comparison> {
  const { session, flags, folder, prefix } = job;
  const content = readFolder(folder, job);
  if (flags.includeIgnored !== true) await refuseIgnoredFiles(folder, content);
  if (content.files.size === 0) {
    const text = `${folder.display("")} has no files to push`;
    if (flags.delete) throw new CommandError(`${text}: nothing was deleted`, EXIT.failed);
    job.progress.end();
    session.warn(text);
  }
  const { revision } = await historyAt(session.caller);
  const [files, keys] = [filesAsKeys(prefix, content), comparedKeys(job, content, revision)];
  const steps: Step[] = [];
  for await (const step of stepsBetween(files, keys, { withCurrentValues: flags.diff === true })) {
    steps.push(step);
  }
  const transactions = transactionsOf(steps.filter(({ action }) => action !== "skip"));
  const isPartial = steps.some(({ action, key, reason }) => {
    const hasFile = content.files.has(key.slice(prefix.length));
    return action === "skip" && (hasFile || reason === "maybe_lock");
  });
  return { revision, steps, transactions, isPartial };
}

async function* filesAsKeys(
  prefix: string,
  { files }: FolderContent,
): AsyncGenerator<KeyState, void> {
  // Byte strings sort as keys do.
  for (const [name, bytes] of [...files].sort(([a], [b]) => (a < b ? -1 : 1))) {
    yield { key: prefix + name, value: bytes.toString("latin1"), modRevision: 0, lease: null };
  }
}

/** Yields the keys that the push may change: those with a file, and those that it may delete. */
async function* comparedKeys(
  { send, flags, prefix, isExcluded, progress }: Push,
  { files, folders }: FolderContent,
  revision: number,
): AsyncGenerator<KeyState, void> {
  const mayDelete = (name: string, value: string): boolean => {
    // An empty key that ends with a slash stands for a folder.
    const isFolder = value === "" && folders.has(name);
    return !isFolder && !isExcluded(name) && !segmentsOf(name).some(isReserved);
  };
  let total = 0;
  for await (const state of keysAt(send, { prefix, revision })) {
    progress.show(`comparing ${pluralize(++total, "key")}`);
    const name = state.key.slice(prefix.length);
    if (files.has(name) || (flags.delete === true && mayDelete(name, state.value))) yield state;
  }
}

/** Rejects with CommandError if the cluster would refuse any of the transactions. */
async function check(job: Push, { transactions }: Comparison): Promise<void> {
  const writes = transactions.flat();
  if (writes.length === 0) return;
  const puts = writes.filter(({ action }) => action !== "delete");
  if (puts.length > 0) await requireAcceptedSize(job, puts);
  if (transactions.length > 1 && job.flags.atomic) {
    const needed = `${pluralize(writes.length, "change")} of ${formatSize(bytesToWrite(writes))}`;
    const limit = `one transaction holds ${TXN_LENGTH_MAX} changes and nearly 6 MiB`;
    throw new CommandError(`there are ${needed}, but ${limit}: add --no-atomic`, EXIT.failed);
  }
  // The deletes of a later transaction free no space for the puts.
  await requireRoom(job.send, [{ prefix: job.prefix }], transactions.length > 1 ? puts : writes);
}

/** No route reports the limit of a value, so the largest one is tried without being written. */
async function requireAcceptedSize(job: Push, puts: readonly Step[]): Promise<void> {
  const { session, flags, folder, prefix } = job;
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
    throw folder.refusal(largest.key.slice(prefix.length), `is too large (${error.message})`);
  }
}

/** Resolves to null if there is nothing to write. */
async function write(
  job: Push,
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
    session.warn(`the push ${state}: run it again, or undo it: ${revert}`);
    const isRefusal = error instanceof QuorateError || error instanceof CommandError;
    throw isRefusal && !isUnknown ? new CommandError(error.message, EXIT.partly) : error;
  }
}

/** Resolves to the revision of the write. */
async function writeTransaction({ send }: Push, steps: readonly Step[]): Promise<number> {
  const result = await send("POST", "/v1/txn", transactionOf(steps));
  const { succeeded, revision } = result as { succeeded: boolean; revision: number };
  if (succeeded) return revision;
  const text = "a key has changed since the comparison, so the transaction was not applied";
  throw new CommandError(`${text}: review the change with --dry-run --diff`, EXIT.no);
}

async function report(job: Push, comparison: Comparison, written: Written | null): Promise<void> {
  const { session, given } = job;
  const counts: Counts = noCounts();
  for (const step of comparison.steps) {
    count(counts, step, step.reason ?? "done");
    if (step.reason !== undefined) session.output.printResult(formatStep(step, step.reason));
  }
  const isRevertible = written !== null && (await canRevert(session, written.before));
  const undo = isRevertible ? given.commandFor(written.before) : null;
  if (written !== null && undo === null) {
    session.warn(`revision ${written.before} is compacted, so only a backup can undo this push`);
  }
  const revision = written?.after ?? comparison.revision;
  const verb = writesOf(counts) === 0 ? "is unchanged" : "is written";
  const result = resultText(`${given.prefix} ${verb} at revision ${revision}`, counts);
  const text = undo === null ? result : `${result}\nTo undo it: ${undo}`;
  session.output.print(text, { prefix: given.prefix, ...countFields(counts), revision, undo });
}
