#!/usr/bin/env node
/** The program `quorate`: the server (`serve`), and a client for people and scripts. */
// A start from the source begins here, not in bin.ts.
import "./server/process/launch.ts";
import { EXIT } from "./cli/exit.ts";
import { warn } from "./cli/session.ts";
import { runCommandLine } from "./cli/program.ts";

// Ignore errors on a closed standard error, so that the exit code still reports the failure.
process.stderr.on("error", () => {});
process.once("beforeExit", exitUnfinished);
// The bundle is CommonJS, which has no top-level await.
void runCommandLine().then(() => process.off("beforeExit", exitUnfinished));

/** Runs if the event loop empties before the command finishes, which would exit with 0. */
function exitUnfinished(): void {
  warn("the command stopped before it finished; check what it changed");
  process.exit(EXIT.unknown);
}
