/** `quorate undo`: makes a prefix as it was at a time or revision, or as it is in a backup. */
import type { Command } from "commander";
import { CommandError, EXIT } from "../exit.ts";
import { identityOption } from "../global-options.ts";
import { isStandardInput } from "../input.ts";
import { type CommonOptions, withCommonOptions, withSession } from "../session.ts";
import { readPoint } from "../times.ts";
import type { UndoFlags } from "./run.ts";

const NOTES = `
A time is RFC 3339, a local time of today (14:05), or a duration before now (10m).
A key that another client changes meanwhile is reported and left alone. So is a key whose lease or
TTL has ended. An undo is not atomic: if it is interrupted, run it again.

Examples:
  quorate undo app/ --to 14:05
  quorate undo app/ --to 10m --dry-run
  quorate undo app/ --from monday.backup --yes
  quorate undo app/ --from s3://backups/quorate --to 2026-05-04T14:05:00Z

Exit codes: 0 success; 2 usage error; 3 failed, nothing changed; 4 outcome unknown; 6 some keys
changed meanwhile or are too large, or it stopped halfway.`;

export function addUndoCommand(program: Command): void {
  const command = program
    .command("undo")
    .description("Make the keys with a prefix as they were earlier.")
    .argument("<prefix>", 'the keys to restore; "" for all')
    .option("--to <time|revision>", "the earlier state", readPoint)
    .option("--from <backup>", "read it from a backup, an etcd snapshot or a --backup-to location")
    .addOption(identityOption())
    .option("--dry-run", "list every change, and write nothing")
    .option("--yes", "skip the confirmation");
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action(async (prefix: string, flags: CommonOptions & UndoFlags) => {
      const { to, from, dryRun = false, yes = false } = flags;
      if (to === undefined && from === undefined) {
        throw new CommandError("specify the earlier state with --to, --from or both", EXIT.usage);
      }
      const hasDataOnStdin = from !== undefined && isStandardInput(from);
      if (!dryRun && !yes && (!process.stdin.isTTY || hasDataOnStdin)) {
        const text = "cannot ask for confirmation without a terminal: add --yes or --dry-run";
        throw new CommandError(text, EXIT.usage);
      }
      // Imported here, as the other commands start faster without it.
      const { undo } = await import("./run.ts");
      await withSession({ ...flags, hasDataOnStdin }, dryRun ? "read" : "write", (session) =>
        undo(session, prefix, flags),
      );
    });
}
