/** The stages of `quorate undo`: compare, confirm, write and report. */
import { Buffer } from "node:buffer";
import { QuorateError } from "../../client/error.ts";
import {
  applySteps,
  distinctTargets,
  keysAt,
  type Send,
  type Step,
  type StepResult,
  stepsBetween,
  type Target,
} from "../../client/undo.ts";
import { quotaProblem } from "../../client/undo-quotas.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { historyAt } from "../history.ts";
import { isConfirmed } from "../input.ts";
import { nodeBefore } from "../older-node.ts";
import { displayValue, Output, type Result, valueToJson } from "../output.ts";
import { Progress } from "../progress.ts";
import type { Session } from "../session.ts";
import { pluralize } from "../units.ts";
import type { Selection } from "./command-line.ts";
import { saveSteps } from "./saved-steps.ts";
import { openSource, type Source, type SourceFlags } from "./sources.ts";
import { oneLine } from "../../lib/text.ts";

export interface UndoFlags extends SourceFlags {
  readonly dryRun?: boolean;
  readonly diff?: boolean;
  readonly yes?: boolean;
}

export interface UndoSelection extends Selection {
  /** Returns the command that returns the same keys to a revision. */
  readonly commandFor: (revision: number) => string;
}

/** The number of keys for each action. `locks` is a part of `skip`. */
type Counts = Record<Step["action"] | "locks", number>;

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
}

/** The number of keys that are shown before the question. */
const PREVIEW_KEYS = 20;
const OLD_NODE_LIMITS =
  "so an undo cannot check quotas, and may skip keys whose TTL has not ended: upgrade it";
const REASONS: Readonly<Record<Exclude<StepResult, "done">, string>> = {
  changed: "it has changed meanwhile",
  lease_ended: "its lease or TTL has ended",
  lease_denied: "its lease has other keys, which you may not write",
  lock: "it belongs to a lock or an election",
  too_large: "its value is too large for this cluster",
};

/** Returns the exit code. Rejects with CommandError, Interrupted, OperatorError or QuorateError. */
export async function undo(
  session: Session,
  selection: UndoSelection,
  flags: UndoFlags,
): Promise<number> {
  const { caller, output } = session;
  const send: Send = (method, path, json) => {
    const kind = path === "/v1/txn" ? "write" : "read";
    return caller.call({ kind, method, path, ...(json && { json }) });
  };
  const source = await openSource(session, send, flags);
  const oldNode = await nodeBefore("0.4.0", caller);
  if (oldNode !== null) session.warn(`${oldNode}, ${OLD_NODE_LIMITS}`);
  const { revision: before } = await historyAt(caller);
  const again = flags.to === undefined ? "" : ` with --to ${source.revision}`;
  const targets = targetsOf(selection);
  const showsDiffs = flags.diff === true;
  const job = { session, send, selection, targets, source, before, again, showsDiffs };
  await warnOfEmptyTargets(job);
  if (flags.dryRun === true) {
    const counts = await preview(job, stepsOf(job), { output });
    output.print(planText(job, counts), ...summaryOf(job, counts, { dry_run: true }));
    await requireRoom(job, stepsOf(job));
    return EXIT.done;
  }
  const saved = await saveSteps(stepsOf(job));
  try {
    const readSteps = () => saved ?? stepsOf(job);
    if (flags.yes !== true) await confirm(job, readSteps);
    else if (showsDiffs) await preview(job, writesIn(readSteps()), { output });
    // Checked after the question too, as other clients may have used the space meanwhile.
    await requireRoom(job, readSteps());
    return await interruptible((signal) => write(job, readSteps, signal));
  } finally {
    saved?.close();
  }
}

function targetsOf({ prefixes, keys }: Selection): readonly Target[] {
  const bytesOf = (text: string) => Buffer.from(text).toString("latin1");
  return distinctTargets([
    ...prefixes.map((prefix) => ({ prefix: bytesOf(prefix) })),
    ...keys.map((key) => ({ key: bytesOf(key) })),
  ]);
}

async function* stepsOf({ send, targets, source, before, showsDiffs }: Undo): AsyncIterable<Step> {
  for (const target of targets) {
    const current = keysAt(send, { ...target, revision: before });
    yield* stepsBetween(source.keys(target), current, { withCurrentValues: showsDiffs });
  }
}

/** Leaves out the skipped keys, which `write` reports. */
async function* writesIn(steps: Steps): AsyncIterable<Step> {
  for await (const step of steps) if (step.action !== "skip") yield step;
}

/** Otherwise a mistyped name would look like one whose keys are unchanged. */
async function warnOfEmptyTargets({ session, send, targets, source, before }: Undo): Promise<void> {
  for (const target of targets) {
    if ((await source.keys(target).next()).done !== true) continue;
    if ((await keysAt(send, { ...target, revision: before }).next()).done !== true) continue;
    const [verb, bytes] =
      "key" in target ? ["is named", target.key] : ["starts with", target.prefix];
    const name = JSON.stringify(Buffer.from(bytes, "latin1").toString());
    session.warn(`no key ${verb} ${name}, now or at revision ${source.revision}`);
  }
}

async function requireRoom({ send, targets }: Undo, steps: Steps): Promise<void> {
  const problem = await quotaProblem(send, targets, steps);
  if (problem !== null) throw new CommandError(`${problem}: nothing was changed`, EXIT.failed);
}

type Steps = AsyncIterable<Step> | Iterable<Step>;

/** Prints up to `limit` steps, and counts all. */
async function preview(
  { source, showsDiffs }: Undo,
  steps: Steps,
  {
    output,
    limit = Number.POSITIVE_INFINITY,
  }: { readonly output: Output; readonly limit?: number },
): Promise<Counts> {
  const diffs = showsDiffs ? await import("../unified-diff.ts") : null;
  const counts = noCounts();
  let total = 0;
  for await (const step of steps) {
    count(counts, step, step.reason ?? "done");
    if (++total > limit) continue;
    const result = formatStep(step, step.reason ?? "done");
    if (diffs === null || step.action === "skip") output.printResult(result);
    else await diffs.printWithDiff(output, result, diffs.diffOfStep(step, source.revision));
  }
  if (total > limit) output.print(`… and ${total - limit} more, which --dry-run lists`, {});
  return counts;
}

/** Rejects with CommandError unless the user says yes, or there is nothing to write. */
async function confirm(job: Undo, readSteps: () => Steps): Promise<void> {
  const screen = new Output(process.stderr, "table");
  const counts = await preview(job, readSteps(), { output: screen, limit: PREVIEW_KEYS });
  if (writesOf(counts) === 0) return;
  screen.print(planText(job, counts), {});
  await requireRoom(job, readSteps());
  const isAll = job.selection.prefixes.includes("");
  const question = isAll ? "The empty prefix selects all keys. Continue?" : "Continue?";
  if (await isConfirmed(question, { input: process.stdin, output: process.stderr })) return;
  throw new CommandError("nothing was changed", EXIT.failed);
}

async function write(job: Undo, readSteps: () => Steps, signal: AbortSignal): Promise<number> {
  const { output, warn } = job.session;
  const progress = new Progress(new Output(process.stderr));
  const counts = noCounts();
  let isPartial = false;
  // Checked between requests, so that every write that was sent is counted.
  const send: Send = (...request) => {
    signal.throwIfAborted();
    return job.send(...request);
  };
  try {
    for await (const { step, result } of applySteps(send, readSteps)) {
      count(counts, step, result);
      isPartial ||= result === "changed" || result === "too_large" || result === "lease_denied";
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
  const revert = hasWritten && (await canRevert(job)) ? revertCommand(job) : null;
  if (hasWritten && revert === null)
    warn(`revision ${job.before} is compacted, so only a backup can revert this undo`);
  output.print(resultText(job, counts, revert), ...summaryOf(job, counts, { revert }));
  return isPartial ? EXIT.partly : EXIT.done;
}

function formatStep({ key, action }: Step, result: StepResult): Result {
  const bytes = Buffer.from(key, "latin1");
  const { value, encoding } = valueToJson(bytes);
  const named = { key: value, ...(encoding && { key_encoding: encoding }) };
  const name = oneLine(displayValue(bytes));
  if (result === "done")
    return { text: `${action} ${name}`, data: { ...named, action }, raw: [action, name] };
  const data = { ...named, action: "skip", reason: result };
  return { text: `skip   ${name}: ${REASONS[result]}`, data, raw: ["skip", name, result] };
}

function planText({ source }: Undo, counts: Counts): string {
  const { create, update, skip } = counts;
  const plan = `create ${create}, update ${update}, delete ${counts.delete} and skip ${skip} keys`;
  return `To return to ${source.label}: ${plan}.${locksText(counts)}`;
}

function resultText(job: Undo, counts: Counts, revert: string | null): string {
  const { create, update, skip } = counts;
  const done = `${create} created, ${update} updated, ${counts.delete} deleted, ${skip} skipped`;
  const text = `Undo to ${job.source.label}: ${done}.${locksText(counts)}`;
  return revert === null ? text : `${text}\nTo revert it: ${revert}`;
}

function locksText({ locks }: Counts): string {
  const keys = pluralize(locks, "skipped key belongs", "skipped keys belong");
  return locks === 0 ? "" : `\n${keys} to locks or elections.`;
}

/** The undo's own writes may have needed the space of the history. */
function canRevert({ session, before }: Undo): Promise<boolean> {
  return historyAt(session.caller, { revision: before }).then(
    () => true,
    (error: unknown) => !(error instanceof QuorateError && error.code === "REVISION_COMPACTED"),
  );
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
  const { create: created, update: updated, delete: deleted, skip: skipped } = counts;
  const revisions = { to_revision: source.revision, previous_revision: before };
  const isOnePrefix = prefixes.length === 1 && keys.length === 0;
  const prefix = isOnePrefix ? prefixes[0] : null;
  const changes = { created, updated, deleted, skipped };
  const columns = { prefix, ...revisions, ...changes, ...outcome };
  const data = { ...columns, locks: counts.locks, to_time: source.time };
  return [data, Object.values(columns)] as const;
}

function noCounts(): Counts {
  return { create: 0, update: 0, delete: 0, skip: 0, locks: 0 };
}

function count(counts: Counts, { action }: Step, result: StepResult): void {
  counts[result === "done" ? action : "skip"]++;
  if (result === "lock") counts.locks++;
}

function writesOf(counts: Counts): number {
  return counts.create + counts.update + counts.delete;
}
