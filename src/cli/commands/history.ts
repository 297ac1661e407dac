/** `quorate history`: lists the past changes of a key or a prefix. */
import type { Command } from "commander";
import { integerParser, onlyOnce, readName } from "../arguments/argument-parsers.ts";
import { CommandError, EXIT } from "../exit.ts";
import {
  diffOption,
  identityOption,
  requireBackupForIdentity,
} from "../arguments/global-options.ts";
import type { HistoryQuery } from "../history/sources.ts";
import { checkArguments } from "../arguments/input.ts";
import { runOffline } from "../offline-command.ts";
import { prepareQuickExit } from "../quick-exit.ts";
import { type CommonOptions, withExamples, withSession } from "../session.ts";
import { readPoint, readRestorePoint } from "../arguments/times.ts";

interface Flags extends CommonOptions, Omit<HistoryQuery, "key"> {
  readonly limit?: number;
  readonly diff?: boolean;
  readonly from?: string;
  readonly identity?: string;
}

export function addHistoryCommand(program: Command): void {
  const command = program
    .command("history")
    .description("List the past changes of a key or a prefix, oldest first.")
    .argument("[key]", undefined, readName)
    .option(
      "--prefix <text>",
      "list all keys with this prefix; '' selects all keys",
      onlyOnce(String),
    )
    .option("--since <time|revision>", "only the changes after it", readPoint)
    .option("--to <time|revision>", "only the changes up to it", readRestorePoint)
    .option(
      "--limit <n>",
      "only the last n changes, or the first n after --since",
      integerParser(1),
    )
    .option("--prev", "also show previous values")
    .addOption(diffOption("show each change as a unified diff"))
    .option(
      "--from <backup>",
      "read a backup, an etcd snapshot or a --backup-to location",
      readName,
    )
    .addOption(identityOption());
  withExamples(
    command,
    "quorate history app/port",
    "quorate history app/config.json --diff --limit 3",
    "quorate history --prefix app/ --since '1 hour ago'",
    "quorate history --prefix app/ --from s3://backups/quorate --to 'yesterday 18:00'",
  ).action(async (key: string | undefined, flags: Flags) => {
    if ((key === undefined) === (flags.prefix === undefined)) {
      throw new CommandError("specify either a key or --prefix", EXIT.usage);
    }
    requireBackupForIdentity(command, "from");
    const options = { ...flags, key };
    const query = { ...options, prev: flags.prev === true || flags.diff === true };
    // Imported here, as the other commands start faster without them.
    const { clusterHistory } = await import("../history/sources.ts");
    const { printHistory } = await import("../history/output.ts");
    const { from, identity } = flags;
    if (from === undefined) {
      return withSession(flags, "read", async (session) => {
        prepareQuickExit();
        await printHistory(await clusterHistory(session, query), session.output, options);
      });
    }
    return runOffline(flags, async (output) => {
      checkArguments();
      const { backupHistory } = await import("../history/from-backup.ts");
      await printHistory(await backupHistory(from, identity, query), output, options);
    });
  });
}
