/** `quorate recover`: the last resort, if a majority of the nodes is lost permanently. */
import type { Command } from "commander";
import { CommandError, EXIT } from "../../cli/exit.ts";
import { wholeNumber } from "../../cli/readers.ts";
import { addSettings, type Config, resolveOfflineConfig } from "../config.ts";
import { offline } from "./offline-command.ts";
import type { RecoverOptions } from "./recover.ts";

const NOTES = `
Only where a majority of the nodes will never come back: else start the nodes that are missing.
Choose the survivor that has got furthest (committed and last, in quorate status or in the last
lines of its log), and leave all others stopped permanently: their data belongs to the old cluster.

If every node exits with "cannot apply entry N", copy the data directory of one of them, and run
this command on it with --before-entry N.

Examples:
  quorate recover --name n1 --data-dir n1 --i-accept-data-loss
  quorate recover --name n1 --data-dir n1 --before-entry 1042 --i-accept-data-loss`;

const REFUSED =
  "a recovery loses every write that a majority had acknowledged and this node did not get; it " +
  "is for when a majority is lost permanently. If so, add --i-accept-data-loss";

type Flags = RecoverOptions & { readonly iAcceptDataLoss?: true };

export function addRecoverCommand(program: Command): void {
  const command = program
    .command("recover")
    .description("Make a cluster of one out of a survivor, where a majority is lost permanently.");
  addSettings(command, ["name", "data-dir"])
    .option("--i-accept-data-loss", "acknowledged writes that this node did not get are lost")
    .option(
      "--before-entry <index>",
      "drop this entry of the log and all later ones",
      wholeNumber(1),
    )
    .addHelpText("after", NOTES)
    .action(({ iAcceptDataLoss, ...options }: Flags, self: Command) => {
      const config = resolveOfflineConfig(self);
      if (!iAcceptDataLoss) throw new CommandError(REFUSED, EXIT.usage);
      return recoverAndPrint(config, options);
    });
}

function recoverAndPrint(config: Config, { beforeEntry }: RecoverOptions): Promise<void> {
  return offline(async (output) => {
    // Imported here, as the other commands start faster without it.
    const { recover } = await import("./recover.ts");
    const { name, dataDir } = config;
    const { cluster, lastIndex, lastTerm, wasRecovering } = await recover(config, { beforeEntry });
    const until = beforeEntry === undefined ? "" : ` before entry ${beforeEntry}`;
    const found = { last_index: lastIndex, last_term: lastTerm, was_in_doubt: wasRecovering };
    output.say(
      `${dataDir} holds a cluster of one, which has all that ${name} had${until}.\n` +
        `Start it without --initial-cluster, with:\n` +
        `  quorate serve --name ${name} --data-dir ${dataDir} …`,
      { name, data_dir: dataDir, cluster, ...found },
    );
    const note = wasRecovering ? " This node was in doubt: it may lack what it once had, too." : "";
    process.stderr.write(
      `quorate: LOST: whatever was acknowledged after entry ${lastIndex} of term ${lastTerm}.` +
        `${note} What was in the log up to there counts now, acknowledged or not. Never start ` +
        `the other nodes of the old cluster again: new ones can --join, with new directories\n`,
    );
  });
}
