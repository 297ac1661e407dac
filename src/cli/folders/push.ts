/** `quorate push`: compares the files of a folder with the keys of a prefix. */
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { keysAt, type KeyState, type Send, stepsBetween } from "../../client/undo/undo.ts";
import { CommandError, EXIT } from "../exit.ts";
import { historyAt } from "../history/revision-times.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Session } from "../session.ts";
import { senderOf } from "../steps/step-writing.ts";
import { pluralize } from "../output/units.ts";
import { exclusionsOf } from "./exclusions.ts";
import { Folder } from "./folder.ts";
import { isReserved, segmentsOf } from "./names.ts";
import { refuseIgnoredFiles } from "./push-ignored.ts";
import { type FolderContent, readFolder, type SourceOptions } from "./push-source.ts";
import { type Comparison, type Destination, type WriteFlags, writePrefix } from "./write-prefix.ts";

export interface PushFlags extends WriteFlags {
  readonly includeIgnored?: boolean;
}

export interface PushArguments extends Destination {
  readonly folder: string;
}

interface Push extends SourceOptions {
  readonly session: Session;
  readonly send: Send;
  readonly flags: PushFlags;
  readonly folder: Folder;
}

/** Returns the exit code. Rejects with CommandError, Interrupted or QuorateError. */
export async function push(
  session: Session,
  given: PushArguments,
  flags: PushFlags,
): Promise<number> {
  const job: Push = {
    session,
    flags,
    send: senderOf(session),
    folder: new Folder(given.folder),
    prefix: textToByteString(given.prefix),
    isExcluded: await exclusionsOf(flags.exclude, session.warn),
    progress: new Progress(new Output(process.stderr)),
  };
  const comparison = await compare(job).finally(() => job.progress.end());
  return writePrefix(comparison, {
    ...job,
    given,
    targets: [{ prefix: job.prefix }],
    name: "push",
    source: given.folder,
    diffLabel: "file",
    refusal: (key, problem) => job.folder.refusal(key.slice(job.prefix.length), problem),
  });
}

async function compare(job: Push): Promise<Comparison> {
  const { session, flags, folder, prefix } = job;
  const content = readFolder(folder, job);
  if (flags.includeIgnored !== true) refuseIgnoredFiles(folder, content);
  if (content.files.size === 0) {
    const text = `${folder.display("")} has no files to push`;
    if (flags.delete) throw new CommandError(`${text}: nothing was deleted`, EXIT.failed);
    job.progress.end();
    session.warn(text);
  }
  const { revision } = await historyAt(session.caller);
  const options = { withCurrentValues: flags.diff === true };
  return {
    revision,
    steps: () =>
      stepsBetween(filesAsKeys(prefix, content), comparedKeys(job, content, revision), options),
    isMissed: ({ key, reason }) =>
      reason === "maybe_lock" || content.files.has(key.slice(prefix.length)),
  };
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
