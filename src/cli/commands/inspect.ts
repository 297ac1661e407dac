/** `quorate inspect`: shows a data directory, also while its node runs, or checks backups. */
import { type Command, Option } from "commander";
import { CommandError, EXIT } from "../exit.ts";
import { identityOption, outputOption } from "../arguments/global-options.ts";
import { printEtcdSnapshotReport } from "../inspect/etcd-output.ts";
import type { OutputFlags } from "../output/output.ts";
import { integerParser } from "../arguments/argument-parsers.ts";
import { runOffline, withTunedHeap } from "../offline-command.ts";

/** How many entries are shown without --from. */
const ENTRIES = 20;

const NOTES = `
It is read-only, and safe while the node runs. The last entries may not be committed yet.
For an etcd snapshot, it says whether this machine can convert it, and how much memory, disk and
quota each member needs. For a backup, it verifies every byte. For a --backup-to location, it
verifies every file, and lists the backups, the periods that can be restored, and the gaps.

Examples:
  quorate inspect n1
  quorate inspect n1 --from 1 | grep '"key":"app/port"'
  quorate inspect etcd-snapshot.db
  quorate inspect s3://backups/prod --identity key.txt

Exit codes: 0 no damage; 1 a file is damaged or cannot be converted, or --identity does not open a
location's newest backup; 2 usage error; 3 the path cannot be read.`;

type Flags = OutputFlags & {
  readonly from?: number;
  readonly to?: number;
  readonly identity?: string;
};

export function addInspectCommand(program: Command): void {
  const entry = (flag: string, text: string) => {
    return new Option(`${flag} <index>`, text).argParser(integerParser(1));
  };
  program
    .command("inspect")
    .description(
      "Show the members, snapshots and log of a node, or verify backups or an etcd snapshot.",
    )
    .argument(
      "<data-dir>",
      "a data directory, a --backup-to location, a backup or an etcd snapshot",
    )
    .addOption(entry("--from", `the first entry to show (default: the last ${ENTRIES} usable)`))
    .addOption(entry("--to", "the last entry to show"))
    .addOption(identityOption())
    .addOption(outputOption())
    .addHelpText("after", NOTES)
    .action((path: string, { from, to, identity, ...flags }: Flags) => {
      return runOffline(flags, async (output) => {
        const refuseEntries = (): void => {
          if (from === undefined && to === undefined) return;
          const advice = "to see the changes in a backup, use quorate history --from";
          const text = `--from and --to select entries only for a data directory: ${advice}`;
          throw new CommandError(text, EXIT.usage);
        };
        // Imported here, as the other commands start faster without them.
        const { isLocation, printLocation } = await import("../inspect/location.ts");
        if (isLocation(path)) {
          refuseEntries();
          if (await printLocation(path, identity, output)) process.exitCode = EXIT.no;
          return;
        }
        const { inspectEtcdSnapshot } = await import("../../server/bootstrap/swap/etcd-check.ts");
        const report = await inspectEtcdSnapshot(path);
        if (report !== null) {
          refuseEntries();
          printEtcdSnapshotReport(path, report, output);
          if (report.problem !== null) process.exitCode = EXIT.no;
          return;
        }
        const { inspectBackup, isBackupFile } = await withTunedHeap(import("../inspect/backup.ts"));
        if (isBackupFile(path)) {
          refuseEntries();
          return inspectBackup(path, identity, output);
        }
        const { inspect } = await import("../../server/bootstrap/inspect.ts");
        const { printDirectoryReport: show } = await import("../inspect/directory-output.ts");
        const found = inspect(path);
        const last = to ?? (from === undefined ? found.lastIndex : Infinity);
        await show(found, { from: from ?? last - ENTRIES + 1, to: last }, output);
        if (found.problems.length > 0) process.exitCode = EXIT.no;
      });
    });
}
