/** `quorate etcd`: runs a node with etcd's configuration. */
import type { Command } from "commander";
import { isNamedEtcd } from "../arguments/etcd-arguments.ts";
import { exitOnOutputError } from "../session.ts";
import { variableWarnings } from "../arguments/variables.ts";
import { start } from "./serve.ts";
import { setProcessName } from "../../server/process/process-name.ts";
import { parseArguments } from "../../server/config/etcd/sources.ts";

const NOTES = `
It takes the flags, ETCD_* variables and YAML file of etcd 3.4 to 3.7. The program does the same if
it is invoked under the name etcd. quorate etcd --help lists every flag.

Examples:
  quorate etcd --listen-client-urls http://127.0.0.1:2379 \\
    --advertise-client-urls http://127.0.0.1:2379`;

/** Adds `etcd` to the help only. `etcdArguments` intercepts the command before commander runs. */
export function addEtcdCommand(program: Command): void {
  program
    .command("etcd")
    .description("Run a node with etcd's flags, variables or configuration file.")
    .addHelpText("after", NOTES);
}

/** Rejects with InputError if the configuration cannot be used. */
export async function runAsEtcd(args: readonly string[], program: Command): Promise<void> {
  const flags = parseArguments(args);
  if (flags === null || flags.get("version")?.text === "true") {
    // Imported here and below, as the client commands start faster without it.
    const { helpText, versionText } = await import("../../server/config/etcd/help.ts");
    process.stdout.on("error", (error) => exitOnOutputError(error, "read"));
    process.stdout.write(flags === null ? helpText() : versionText());
    return;
  }
  // Scripts and audit tools find etcd with `ps -C etcd`, and read its flags there.
  if (isNamedEtcd(process)) setProcessName("etcd", args);
  const { readInput, translate } = await import("../../server/config/etcd/translate.ts");
  const { config, warnings } = translate(await readInput(flags, process.env), process.env);
  await start(config, [...warnings, ...variableWarnings(program, process.env)]);
}
