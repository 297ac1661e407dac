/** `quorate recover`: the last resort, if a majority of the nodes, or the only one, is lost. */
import type { Command } from "commander";
import { CommandError, EXIT } from "../exit.ts";
import { outputOption } from "../arguments/global-options.ts";
import { Output, type OutputFlags } from "../output/output.ts";
import { integerParser } from "../arguments/argument-parsers.ts";
import { addSettings, type Config, resolveOfflineConfig } from "../../server/config/config.ts";
import { runOffline } from "../offline-command.ts";
import type { Loss, RecoverOptions } from "../../server/offline/recover.ts";
import { quote } from "../../lib/text.ts";
import { warn } from "../session.ts";

const NOTES = `
Use this only if a majority of the nodes is lost permanently; otherwise restart the missing nodes.
Choose the most up-to-date survivor (see committed in quorate status, or the last entry in quorate
inspect), and never start the others again: their data belongs to the old cluster.

If the only node of a cluster refuses to start because its data is damaged, this command keeps
every intact entry up to the first lost one. It lists what it drops, and sets the originals aside.

If every node exits with "cannot apply entry N", copy the data directory of one of them, and run
this command on it with --before-entry N.

Examples:
  quorate recover --name n1 --data-dir n1 --i-accept-data-loss
  quorate recover --name n1 --data-dir n1 --before-entry 1042 --i-accept-data-loss`;

const REFUSED =
  "recovery loses every acknowledged write that this node did not receive. If a majority of " +
  "the nodes is lost permanently, add --i-accept-data-loss";

type Flags = RecoverOptions & OutputFlags & { readonly iAcceptDataLoss?: true };

export function addRecoverCommand(program: Command): void {
  const command = program
    .command("recover")
    .description("Turn a surviving node into a single-node cluster after quorum is lost.");
  addSettings(command, ["name", "data-dir"])
    .option("--i-accept-data-loss", "accept the loss of writes that this node did not receive")
    .option("--before-entry <index>", "discard this log entry and all later ones", integerParser(1))
    .addOption(outputOption())
    .addHelpText("after", NOTES)
    .action(({ iAcceptDataLoss, ...options }: Flags, self: Command) => {
      const config = resolveOfflineConfig(self);
      if (!iAcceptDataLoss) throw new CommandError(REFUSED, EXIT.usage);
      return recoverAndPrint(config, options);
    });
}

function recoverAndPrint(config: Config, { beforeEntry, ...flags }: Flags): Promise<void> {
  return runOffline(flags, async (output) => {
    // Imported here, as the other commands start faster without it.
    const { recover } = await import("../../server/offline/recover.ts");
    const { printEntries } = await import("../inspect/directory-output.ts");
    const onLoss = async (loss: Loss): Promise<void> => {
      warn(lossMessage(loss));
      await printEntries(loss.entries, new Output(process.stderr, flags.output));
    };
    const { name, dataDir } = config;
    const options = { beforeEntry, onLoss };
    const { cluster, lastIndex, lastTerm, wasRecovering } = await recover(config, options);
    const until = beforeEntry === undefined ? "" : ` before entry ${beforeEntry}`;
    const found = { last_index: lastIndex, last_term: lastTerm, was_in_doubt: wasRecovering };
    output.print(
      `${dataDir} is now a single-node cluster with the data of ${name}${until}.\n` +
        `Start it without --initial-cluster, with:\n` +
        `  quorate serve --name ${name} --data-dir ${quote(dataDir)} …`,
      { name, data_dir: dataDir, cluster, ...found },
    );
    const note = wasRecovering
      ? " This node was recovering, so it may also lack earlier writes."
      : "";
    process.stderr.write(
      `quorate: LOST: all writes acknowledged after entry ${lastIndex} of term ${lastTerm}.` +
        `${note} All entries up to it are now committed, acknowledged or not. Never start ` +
        `the other nodes of the old cluster again: add nodes with --join and empty directories\n`,
    );
  });
}

function lossMessage({ damage, lastKept, reached, entries }: Loss): string {
  const kept = lastKept === 0 ? "NOTHING, so the store is empty" : `entries 1 to ${lastKept}`;
  const dropped =
    reached > lastKept
      ? `entries ${lastKept + 1} to ${reached} and any later ones`
      : "any later entries";
  return (
    `${damage}. Keeping ${kept}. Dropping ${dropped} (${entries.length || "none"} readable). ` +
    "The original files stay as *.damaged"
  );
}
