/** Prints what a pull has done, or would do. */
import { oneLine } from "../../lib/text.ts";
import type { Output } from "../output/output.ts";
import {
  countFields,
  type Counts,
  formatSkip,
  noCounts,
  planText,
  resultText,
} from "../steps/step-preview.ts";
import type { Folder } from "./folder.ts";
import type { Mirror } from "./mirror.ts";
import { SKIP_REASONS, type SkipReason } from "./names.ts";
import { removalsOf } from "./pull-apply.ts";
import type { PullPlan } from "./pull-plan.ts";

export interface Reported {
  readonly output: Output;
  readonly folder: Folder;
  /** The prefix of the keys, as a byte string. */
  readonly prefix: string;
}

export interface Round {
  readonly plan: PullPlan;
  readonly revision: number;
  readonly skipped: readonly SkipReason[];
}

interface FileChange {
  readonly name: string;
  readonly action: "create" | "update" | "delete";
}

/** Names the keys that have been skipped since the last call, and returns their reasons. */
export function printSkipped({ output, prefix }: Reported, mirror: Mirror): SkipReason[] {
  const skipped = mirror.takeSkipped();
  for (const [name, reason] of skipped) {
    output.printResult(formatSkip(prefix + name, reason, SKIP_REASONS[reason]));
  }
  return [...skipped.values()];
}

/** Returns a notice for each entry without a key that the rules of Git protect. */
export function sparedNotices({ folder }: Reported, plan: PullPlan): string[] {
  const { ignored, keptRules, exposed } = plan;
  const notice = (name: string, reason: string): string =>
    `kept ${folder.display(name)}, ${reason}; --include-ignored deletes it`;
  return [
    ...ignored.map((name) => notice(name, "which Git ignores")),
    ...keptRules.map((name) => notice(name, "whose folder has files that Git ignores")),
    ...exposed.map((name) => `Git would no longer ignore ${folder.display(name)}`),
  ];
}

export function printResult({ output, folder }: Reported, round: Round): void {
  const counts = countsOf(round);
  const [path, { revision }] = [folder.display(""), round];
  const text = resultText(`${oneLine(path)} has revision ${revision}`, counts);
  output.print(text, { folder: path, ...countFields(counts), revision });
}

/** Lists every change, as a deleted file has no undo. */
export function printPlan({ output, folder }: Reported, round: Round): void {
  for (const { name, action } of changesOf(round.plan)) {
    const file = folder.display(name);
    output.print(`${action} ${oneLine(file)}`, { file, action }, [action, folder.pathOf(name)]);
  }
  const counts = countsOf(round);
  const [path, { revision }] = [folder.display(""), round];
  const purpose = `To pull revision ${revision} into ${oneLine(path)}`;
  const data = { folder: path, ...countFields(counts), revision, dry_run: true };
  output.print(planText({ purpose }, counts, "file"), data);
}

function countsOf({ plan, skipped }: Round): Counts {
  const counts = { ...noCounts(), skip: skipped.length };
  for (const { action } of changesOf(plan)) counts[action]++;
  return counts;
}

function* changesOf(plan: PullPlan): Generator<FileChange> {
  for (const { name, isListed, replaces } of plan.writes.flatMap(({ entries }) => entries)) {
    if (isListed) yield { name, action: replaces === null ? "create" : "update" };
  }
  for (const { name, isListed } of removalsOf(plan)) {
    if (isListed) yield { name, action: "delete" };
  }
}
