/** `quorate undo`: takes back one change, or returns keys to a time, a revision or a backup. */
import { type Command, Option } from "commander";
import { type AllKeysFlag, allKeysOption, readPrefix } from "../arguments/all-keys.ts";
import { integerParser, onlyOnce, readName } from "../arguments/argument-parsers.ts";
import { CommandError, EXIT } from "../exit.ts";
import {
  diffOption,
  identityOption,
  requireBackupForIdentity,
} from "../arguments/global-options.ts";
import { isStandardInput, requireTerminal } from "../arguments/input.ts";
import {
  type CommonOptions,
  hasDefaultTimeout,
  withCommonOptions,
  withSession,
} from "../session.ts";
import { readRestorePoint } from "../arguments/times.ts";
import { type Selection, undoCommand, type UndoPoint } from "./command-line.ts";
import type { UndoFlags } from "./run.ts";

interface Flags extends CommonOptions, UndoFlags, AllKeysFlag {
  readonly prefix?: readonly string[];
  readonly exact?: readonly string[];
}

const NOTES = `
--change takes back one revision. It keeps and names each key that has changed since. --to returns
all selected keys to an earlier state, so it also reverts later writes.
A time is such as 14:05, '2026-05-04 14:05' or '10 minutes ago'; a whole number is a revision.
Keys with a TTL return with the time that they would have left. Locks and elections are left alone.
So is a key that would have expired, or that another client changes meanwhile. If the result would
exceed a quota, nothing is written. More than 10,000 changes, or a request of more than 8 MiB, take
several transactions. If an undo is interrupted, run it again. The default timeout grows with the
size of a transaction.

Examples:
  quorate undo app/ --change 42
  quorate undo app/ --to 14:05
  quorate undo app/ --to 10m --dry-run --diff
  quorate undo pods/shop/ services/shop/ --exact namespaces/shop --to 10m
  quorate undo app/ --from monday.backup --yes
  quorate undo app/ --from s3://backups/quorate --to 2026-05-04T14:05:00Z

Exit codes: 0 success; 1 the revision of --change has changed none of the keys; 2 usage error;
3 failed, nothing changed; 4 outcome unknown; 6 some keys have changed since, cannot be restored or
may belong to locks, or it stopped halfway.`;

export function addUndoCommand(program: Command): void {
  const command = program
    .command("undo")
    .description("Take back one change, or make the keys with a prefix as they were earlier.")
    .argument("[prefix...]", "the keys to restore", appendPrefix)
    .option("--prefix <text>", "the same as the argument", appendPrefix)
    .option("--exact <key>", "restore this one key; repeat it for more", (key, keys?: string[]) =>
      append(readName(key), keys),
    )
    .addOption(allKeysOption())
    .addOption(
      new Option("--change <revision>", "take back only what this revision has written")
        .argParser(onlyOnce(integerParser(2)))
        .conflicts("to"),
    )
    .option(
      "--to <time|revision>",
      "the earlier state; latest for the end of an archive",
      readRestorePoint,
    )
    .option(
      "--from <backup>",
      "read it from a backup, an etcd snapshot or a --backup-to location",
      readName,
    )
    .addOption(identityOption())
    .option("--dry-run", "list every change, and write nothing")
    .addOption(diffOption("show each change of the preview as a unified diff"))
    .option("--yes", "skip the confirmation")
    .option("--no-atomic", "write in batches of 128 keys and 1 MiB, which let other writes pass");
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action(async (prefixes: readonly string[], flags: Flags) => {
      const { change, to, from, dryRun = false, yes = false } = flags;
      const selection = selectionOf(prefixes, flags);
      const commandFor = (point: UndoPoint): string => undoCommand(command, selection, point);
      if (change === undefined && (to ?? "latest") === "latest" && from === undefined) {
        const text =
          "specify a change with --change, or an earlier state with --to, --from or both";
        throw new CommandError(text, EXIT.usage);
      }
      requireBackupForIdentity(command, "from");
      const hasDataOnStdin = from !== undefined && isStandardInput(from);
      if (!dryRun && !yes) requireTerminal({ hasDataOnStdin });
      // Imported here, as the other commands start faster without it.
      const { undo } = await import("./run.ts");
      const options = { ...flags, hasDataOnStdin, mayExtendTimeout: hasDefaultTimeout(command) };
      await withSession(options, dryRun ? "read" : "write", (session) =>
        undo(session, { ...selection, commandFor }, flags),
      );
    });
}

/** Throws CommandError unless the user has named either some keys or all. */
function selectionOf(words: readonly string[], flags: Flags): Selection {
  const { prefix = [], exact: keys = [], allKeys = false } = flags;
  const prefixes = [...words, ...prefix];
  const isNamed = prefixes.length + keys.length > 0;
  if (isNamed !== allKeys) return { prefixes: allKeys ? [""] : prefixes, keys };
  throw new CommandError("specify a prefix or --exact <key>, or else --all-keys", EXIT.usage);
}

function appendPrefix(text: string, earlier?: readonly string[]): string[] {
  return append(readPrefix(text), earlier);
}

function append(value: string, earlier: readonly string[] = []): string[] {
  return [...earlier, value];
}
