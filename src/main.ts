#!/usr/bin/env node
/** The program `quorate`: the server (`serve`), and a client for people and scripts. */
// The single executable and the source begin here, not in bin.ts.
import "./server/process/launch.ts";
import { EXIT } from "./cli/exit.ts";
import { warn } from "./cli/session.ts";
import { runCommandLine } from "./cli/program.ts";

// Ignore errors on a closed standard error, so that the exit code still reports the failure.
process.stderr.on("error", () => {});
process.once("beforeExit", exitUnfinished);
await runCommandLine();
process.off("beforeExit", exitUnfinished);

/**
 * Runs if the event loop empties before the command finishes. The single executable would otherwise
 * exit with 0.
 */
function exitUnfinished(): void {
  warn("the command stopped before it finished; check what it changed");
  process.exit(EXIT.unknown);
}
