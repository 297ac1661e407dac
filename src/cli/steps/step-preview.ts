/** Shows the steps of `undo`, `push` and `copy`, and asks whether to write them. */
import { Buffer } from "node:buffer";
import type { LockReason, Send, Step, Steps, Target } from "../../client/undo/undo.ts";
import { quotaProblem } from "../../client/undo/undo-quotas.ts";
import type { StepResult } from "../../client/undo/undo-writes.ts";
import { oneLine } from "../../lib/text.ts";
import { CommandError, EXIT } from "../exit.ts";
import { isConfirmed } from "../arguments/input.ts";
import { displayValue } from "../output/display.ts";
import { valueToJson } from "../output/entry-output.ts";
import { Output, type Result } from "../output/output.ts";
import { pluralize } from "../output/units.ts";

/** The number of keys for each action. `locks` is a part of `skip`. */
export type Counts = Record<Step["action"] | "locks", number>;

/** What a command is about to write. */
export interface Plan {
  readonly readSteps: () => Steps;
  /** Begins the summary, as in "To return to revision 7". */
  readonly purpose: string;
  /** Names the new values in diffs, such as by their revision. Null shows no diffs. */
  readonly diffLabel: number | string | null;
  /** Rejects with CommandError if the cluster would refuse the steps. */
  readonly check: () => Promise<void>;
}

/** The number of keys that are shown before the question. */
const PREVIEW_KEYS = 20;
export const LOCK_REASONS: Readonly<Record<LockReason, string>> = {
  lock: "it belongs to a lock or an election",
  maybe_lock: "it may belong to a lock or an election; if it does not, use get, put or del for it",
};
const REASONS: Readonly<Record<Exclude<StepResult, "done">, string>> = {
  changed: "it has changed meanwhile",
  lease_ended: "its lease or TTL has ended",
  leased: "it has a granted lease",
  lease_denied: "its lease has other keys, which you may not write",
  ...LOCK_REASONS,
  too_large: "its value is too large for this cluster",
};

/** Prints up to `limit` steps, and counts all. */
export async function preview(
  { readSteps, diffLabel }: Plan,
  output: Output,
  limit = Number.POSITIVE_INFINITY,
): Promise<Counts> {
  const diffs = diffLabel === null ? null : await import("../output/unified-diff.ts");
  const counts = noCounts();
  let total = 0;
  for await (const step of readSteps()) {
    count(counts, step, step.reason ?? "done");
    if (++total > limit) continue;
    const result = formatStep(step, step.reason ?? "done");
    if (diffs === null || diffLabel === null || step.action === "skip") output.printResult(result);
    else await diffs.printWithDiff(output, result, diffs.diffOfStep(step, diffLabel));
  }
  if (total > limit) output.print(`… and ${total - limit} more, which --dry-run lists`, {});
  return counts;
}

/**
 * Shows the plan and asks for confirmation, or with `--yes` prints only the requested diffs.
 * Rejects with CommandError if the user declines, or if the plan's check fails.
 */
export async function approve(
  plan: Plan,
  output: Output,
  { yes }: { readonly yes: boolean },
): Promise<void> {
  const writes = { ...plan, readSteps: () => writesIn(plan.readSteps()) };
  if (!yes) await confirm(plan);
  else if (plan.diffLabel !== null) await preview(writes, output);
  // Checked after the question too, as other clients may have used the space meanwhile.
  await plan.check();
}

/** Leaves out the skipped keys, which are reported with the result. */
async function* writesIn(steps: Steps): AsyncIterable<Step> {
  for await (const step of steps) if (step.action !== "skip") yield step;
}

/** Rejects with CommandError unless the user says yes, or there is nothing to write. */
async function confirm(plan: Plan): Promise<void> {
  const screen = new Output(process.stderr, "table");
  const counts = await preview(plan, screen, PREVIEW_KEYS);
  if (writesOf(counts) === 0) return;
  screen.print(planText(plan, counts), {});
  await plan.check();
  if (await isConfirmed("Continue?", { input: process.stdin, output: process.stderr })) return;
  throw new CommandError("nothing was changed", EXIT.failed);
}

/** Rejects with CommandError if the result of the steps would exceed a quota. */
export async function requireRoom(
  send: Send,
  targets: readonly Target[],
  steps: Steps,
): Promise<void> {
  const problem = await quotaProblem(send, targets, steps);
  if (problem !== null) throw new CommandError(`${problem}: nothing was changed`, EXIT.failed);
}

export function formatStep(
  { key, action }: Pick<Step, "key" | "action">,
  result: StepResult,
): Result {
  if (result !== "done") return formatSkip(key, result, REASONS[result]);
  const { named, name, bytes } = formatKey(key);
  return { text: `${action} ${name}`, data: { ...named, action }, raw: [action, bytes] };
}

/** `reason` is a word for programs, and `explanation` its text. */
export function formatSkip(key: string, reason: string, explanation: string): Result {
  const { named, name, bytes } = formatKey(key);
  const data = { ...named, action: "skip", reason };
  return { text: `skip   ${name}: ${explanation}`, data, raw: ["skip", bytes, reason] };
}

/** A key for JSON, as text, and for the raw format. */
interface FormattedKey {
  readonly named: Result["data"];
  readonly name: string;
  readonly bytes: Uint8Array;
}

/** `key` is a byte string. */
export function formatKey(key: string): FormattedKey {
  const bytes = Buffer.from(key, "latin1");
  const { value, encoding } = valueToJson(bytes);
  const named = { key: value, ...(encoding && { key_encoding: encoding }) };
  return { named, name: oneLine(displayValue(bytes)), bytes };
}

export function planText(
  { purpose }: Pick<Plan, "purpose">,
  counts: Counts,
  unit: "key" | "file" = "key",
): string {
  const { create, update, skip } = counts;
  const writes = `create ${create}, update ${update}, delete ${counts.delete}`;
  return `${purpose}: ${writes} and skip ${pluralize(skip, unit)}.${locksText(counts)}`;
}

/** `subject` begins the summary, as in "Undo to revision 7". */
export function resultText(subject: string, counts: Counts): string {
  const { create, update, skip } = counts;
  const done = `${create} created, ${update} updated, ${counts.delete} deleted, ${skip} skipped`;
  return `${subject}: ${done}.${locksText(counts)}`;
}

function locksText({ locks }: Counts): string {
  const keys = pluralize(locks, "skipped key belongs", "skipped keys belong");
  return locks === 0 ? "" : `\n${keys} to locks or elections.`;
}

/** The counts as fields of JSON. */
export function countFields(counts: Counts): Readonly<Record<string, number>> {
  const { create: created, update: updated, delete: deleted, skip: skipped } = counts;
  return { created, updated, deleted, skipped };
}

export function noCounts(): Counts {
  return { create: 0, update: 0, delete: 0, skip: 0, locks: 0 };
}

export function count(counts: Counts, { action }: Step, result: StepResult): void {
  counts[result === "done" ? action : "skip"]++;
  if (result === "lock") counts.locks++;
}

export function writesOf(counts: Counts): number {
  return counts.create + counts.update + counts.delete;
}
