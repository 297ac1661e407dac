/** `make release-check`. The arguments name the checks to run. The default is all. */
import { requirePinnedNode } from "../release/pinned-node.ts";
import { releaseChecks } from "./checks.ts";
import { runChecks } from "./run-checks.ts";

requirePinnedNode();
process.exitCode = runChecks(releaseChecks(), process.argv.slice(2)) ? 0 : 1;
