/** Keeps a pull from emptying the wrong folder, because deleted files cannot be restored. */
import { CommandError, EXIT } from "../exit.ts";
import { isConfirmed } from "../arguments/input.ts";
import { pluralize } from "../output/units.ts";
import type { Folder } from "./folder.ts";
import { isFolderName } from "./names.ts";
import { removalsOf } from "./pull-apply.ts";
import type { PullPlan } from "./pull-plan.ts";

export interface ConsentOptions {
  readonly folder: Folder;
  /** Whether `--yes` is set. */
  readonly hasConsent: boolean;
}

/** Unlike other failures of a round, this one ends `pull --watch`. */
export class NoConsentError extends CommandError {}

const NAMED_FILES_MAX = 3;

/**
 * Asks before a plan deletes most of the files. `plan` must cover the whole folder. Rejects with
 * NoConsentError, or with the signal's reason.
 */
export async function requireConsent(
  plan: PullPlan,
  { folder, hasConsent }: ConsentOptions,
  signal: AbortSignal,
): Promise<void> {
  if (hasConsent) return;
  const files = removalsOf(plan).filter(({ name }) => !isFolderName(name));
  // Spared files do not count, because the wrong folder often has many, as in `node_modules`.
  if (files.length <= plan.sharedFiles) return;
  const names = files.slice(0, NAMED_FILES_MAX).map(({ name }) => folder.display(name));
  const count = pluralize(files.length, "file");
  const loss = `--delete would delete ${count}, such as ${names.join(", ")}`;
  const shared = plan.sharedFiles === 0 ? "no file" : `only ${pluralize(plan.sharedFiles, "file")}`;
  const problem = `${folder.display("")} has ${shared} in common with the prefix, and ${loss}`;
  if (!process.stdin.isTTY) {
    throw new NoConsentError(`${problem}: check the folder, or add --yes`, EXIT.usage);
  }
  const terminal = { input: process.stdin, output: process.stderr, signal };
  const isAgreed = await isConfirmed(`${problem}. Continue?`, terminal);
  signal.throwIfAborted();
  if (!isAgreed) throw new NoConsentError("nothing was changed", EXIT.failed);
}
