/** `quorate pull` without `--watch`: writes one revision, and runs the program. */
import { Buffer } from "node:buffer";
import { byteStringToText, textToByteString } from "../../lib/buffer.nodejs.ts";
import { keysAt, mayBeLockKey } from "../../client/undo/undo.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { historyAt } from "../history/revision-times.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Session } from "../session.ts";
import { senderOf } from "../steps/step-writing.ts";
import { pluralize } from "../output/units.ts";
import { exclusionsOf } from "./exclusions.ts";
import { Folder } from "./folder.ts";
import { type Candidate, LockKeys } from "./lock-keys.ts";
import { Mirror, type MirrorOptions, type WriteOptions } from "./mirror.ts";
import { type SkipReason } from "./names.ts";
import { type ConsentOptions, requireConsent } from "./pull-consent.ts";
import {
  printPlan,
  printResult,
  printSkipped,
  type Reported,
  sparedNotices,
} from "./pull-report.ts";
import { Reload } from "./reload.ts";

export interface PullFlags {
  readonly delete?: boolean;
  readonly includeIgnored?: boolean;
  readonly exclude?: readonly string[];
  readonly dryRun?: boolean;
  readonly revision?: number;
  readonly at?: Date;
  readonly watch?: boolean;
  readonly yes?: boolean;
}

export interface PullArguments {
  readonly folder: string;
  readonly prefix: string;
  /** The program and its arguments. Empty without one. */
  readonly words: readonly string[];
}

/** What a pull works with, with or without `--watch`. */
export interface Pull extends MirrorOptions, ConsentOptions, Reported {
  readonly session: Session;
  readonly lockKeys: LockKeys;
  readonly reload: Reload;
}

export async function preparePull(
  session: Session,
  given: PullArguments,
  flags: PullFlags,
): Promise<Pull> {
  const folder = new Folder(given.folder);
  const prefix = textToByteString(given.prefix);
  return {
    session,
    folder,
    prefix,
    output: session.output,
    deletes: flags.delete === true,
    includesIgnored: flags.includeIgnored === true,
    hasConsent: flags.yes === true,
    isExcluded: await exclusionsOf(flags.exclude, session.warn),
    lockKeys: new LockKeys(session.access, prefix),
    reload: new Reload(session, folder, given.words),
  };
}

export function writeOptionsOf(
  { reload, session, folder }: Pull,
  signal: AbortSignal,
): WriteOptions {
  return {
    beforeChange: () => reload.markPending(),
    // Standard output is left to the result, which scripts parse.
    onDeleted: (name) => session.warn(`deleted ${folder.display(name)}`),
    signal,
  };
}

export function noFilesText({ prefix, folder }: Pull): string {
  const name = JSON.stringify(byteStringToText(prefix));
  return `there are no keys to pull under ${name}, so ${folder.display("")} is left as it is`;
}

/** Returns the exit code. Rejects with CommandError, Interrupted or QuorateError. */
export async function pull(
  session: Session,
  given: PullArguments,
  flags: PullFlags,
): Promise<number> {
  const job = await preparePull(session, given, flags);
  const revision = await revisionOf(session, flags);
  const mirror = await readKeys(job, revision);
  if (!mirror.hasFiles) {
    const skipped = printSkipped(job, mirror);
    throw new CommandError(noFilesText(job), isPartial(skipped) ? EXIT.partly : EXIT.no);
  }
  if (flags.dryRun === true) {
    const plan = mirror.plan();
    mirror.noteSkipped(plan);
    const skipped = printSkipped(job, mirror);
    for (const notice of sparedNotices(job, plan)) session.warn(notice);
    printPlan(job, { plan, revision, skipped });
    return isPartial(skipped) ? EXIT.partly : EXIT.done;
  }
  return await interruptible(async (signal) => {
    const planned = mirror.plan();
    await requireConsent(planned, job, signal);
    const plan = await mirror.write(writeOptionsOf(job, signal), planned);
    const skipped = printSkipped(job, mirror);
    for (const notice of sparedNotices(job, plan)) session.warn(notice);
    printResult(job, { plan, revision, skipped });
    signal.throwIfAborted();
    const code = await job.reload.runIfPending(revision);
    if (code === EXIT.done) return isPartial(skipped) ? EXIT.partly : EXIT.done;
    session.warn(`the program has exited with code ${code}: the next pull runs it again`);
    return code;
  });
}

/** The keys of locks are named, but they are no part of the configuration. */
function isPartial(skipped: readonly SkipReason[]): boolean {
  return skipped.some((reason) => reason !== "lock");
}

async function revisionOf({ caller }: Session, { revision, at }: PullFlags): Promise<number> {
  if (revision !== undefined) return revision;
  return (await historyAt(caller, at === undefined ? "latest" : { at }, "at")).revision;
}

async function readKeys(job: Pull, revision: number): Promise<Mirror> {
  const { session, prefix, lockKeys } = job;
  const mirror = new Mirror(job);
  const progress = new Progress(new Output(process.stderr));
  const candidates = new Map<string, Candidate>();
  let total = 0;
  try {
    for await (const state of keysAt(senderOf(session), { prefix, revision })) {
      const { key, value, lease, modRevision } = state;
      mirror.set(key.slice(prefix.length), Buffer.from(value, "latin1"));
      if (lease !== null && mayBeLockKey(key)) {
        candidates.set(key, { modRevision, hasValue: value !== "" });
      }
      progress.show(`reading ${pluralize(++total, "key")}`);
    }
  } finally {
    progress.end();
  }
  for (const [key, reason] of await lockKeys.among(candidates, revision)) {
    mirror.set(key.slice(prefix.length), reason);
  }
  return mirror;
}
