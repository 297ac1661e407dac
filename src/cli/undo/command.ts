/** `quorate undo`: makes keys as they were at a time or revision, or as they are in a backup. */
import type { Command } from "commander";
import { readName } from "../argument-parsers.ts";
import { CommandError, EXIT } from "../exit.ts";
import { diffOption, identityOption, requireBackupForIdentity } from "../global-options.ts";
import { isStandardInput, requireTerminal } from "../input.ts";
import {
  type CommonOptions,
  hasDefaultTimeout,
  withCommonOptions,
  withSession,
} from "../session.ts";
import { readRestorePoint } from "../times.ts";
import { undoCommand } from "./command-line.ts";
import type { UndoFlags } from "./run.ts";

interface Flags extends CommonOptions, UndoFlags {
  readonly prefix?: readonly string[];
  readonly exact?: readonly string[];
}

const NOTES = `
A time is such as 14:05, '2026-05-04 14:05' or '10 minutes ago'; a whole number is a revision.
Keys with a TTL return with the time that they would have left. Locks and elections are left alone.
So is a key that would have expired, or that another client changes meanwhile. If the result would
exceed a quota, nothing is written. More than 128 changes or nearly 6 MiB take several
transactions. If an undo is interrupted, run it again. The default timeout grows with the size of
a transaction.

Examples:
  quorate undo app/ --to 14:05
  quorate undo app/ --to 10m --dry-run --diff
  quorate undo pods/shop/ services/shop/ --exact namespaces/shop --to 10m
  quorate undo app/ --from monday.backup --yes
  quorate undo app/ --from s3://backups/quorate --to 2026-05-04T14:05:00Z

Exit codes: 0 success; 2 usage error; 3 failed, nothing changed; 4 outcome unknown; 6 some keys
changed meanwhile, cannot be restored or may belong to locks, or it stopped halfway.`;

export function addUndoCommand(program: Command): void {
  const command = program
    .command("undo")
    .description("Make the keys with a prefix as they were earlier.")
    .argument("[prefix...]", 'the keys to restore; "" for all')
    .option("--prefix <text>", "the same as the argument", append)
    .option("--exact <key>", "restore this one key; repeat it for more", (key, keys?: string[]) =>
      append(readName(key), keys),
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
    .option("--no-atomic", "write in batches of 1 MiB, which let other writes pass");
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action(async (prefixes: readonly string[], flags: Flags) => {
      const { to, from, dryRun = false, yes = false, prefix = [], exact: keys = [] } = flags;
      const selection = { prefixes: [...prefixes, ...prefix], keys };
      if (selection.prefixes.length + keys.length === 0) {
        throw new CommandError('specify a prefix, "" for all keys, or --exact <key>', EXIT.usage);
      }
      const commandFor = (revision: number) => undoCommand(command, selection, revision);
      if ((to ?? "latest") === "latest" && from === undefined) {
        throw new CommandError("specify the earlier state with --to, --from or both", EXIT.usage);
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

function append(value: string, earlier: readonly string[] = []): string[] {
  return [...earlier, value];
}
