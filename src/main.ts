#!/usr/bin/env node
/** The program `quorate`: the server (`serve`), and a client for people and scripts. */
import { EXIT } from "./cli/exit.ts";
import { warn } from "./cli/session.ts";
import { ensureHeapLimit } from "./process/heap-limit.ts";
import { runCommandLine } from "./cli/program.ts";

// The single executable and the source begin here, not in bin.ts.
ensureHeapLimit();

// If standard error is closed, the exit code still tells what went wrong.
process.stderr.on("error", () => {});
process.once("beforeExit", exitUnfinished);
await runCommandLine();
process.off("beforeExit", exitUnfinished);

/** The command waits for something that cannot happen. The single executable would exit with 0. */
function exitUnfinished(): void {
  warn("the command stopped before it finished; check what it changed");
  process.exit(EXIT.unknown);
}
