/** `quorate serve`: reads the configuration, and runs a node. */
import { flushCompileCache } from "node:module";
import { isatty } from "node:tty";
import { type Command, Option } from "commander";
import about from "../../package.json" with { type: "json" };
import { variableWarnings } from "../cli/variables.ts";
import { readTextFile } from "../lib/node-text.ts";
import { addSettings, type Config, flagsOf, resolveConfig } from "./config.ts";
import { variableOf } from "./settings.ts";
import { portsWithTls } from "./tls/tls-settings.ts";

const STDOUT = 1;

const NOTES = `
A flag comes before its environment variable, and that before the file.

Examples:
  quorate serve
  quorate serve --name n1 --data-dir n1 --client-listen 127.0.0.1:4001 \\
    --initial-cluster n1=http://127.0.0.1:5001,n2=http://127.0.0.1:5002,n3=http://127.0.0.1:5003`;

/** Adds `serve`. Its action rejects with InputError if the configuration cannot be used. */
export function addServeCommand(program: Command): void {
  const command = program
    .command("serve")
    .description("Run a node. Without any option it is a working cluster of one.");
  const file = new Option(
    "--config <path>",
    'read settings from a JSON file such as {"name": "n1"}',
  );
  addSettings(command)
    .addOption(file.env(variableOf("config")))
    .addHelpText("after", NOTES)
    .action(({ config: path }: { readonly config?: string }, self: Command) => {
      const text = path ? readTextFile(path, `--config ${path}`) : "";
      const config = resolveConfig(self, path ? { path, text } : null);
      return start(config, variableWarnings(program, process.env));
    });
}

async function start(config: Config, warnings: readonly string[]): Promise<never> {
  // Imported here, as the client commands start faster without it.
  const [{ setGcFlags }, { openLog }, { runUntilSignal }, { serve }] = await Promise.all([
    import("./gc-flags.ts"),
    import("./log.ts"),
    import("./lifetime.ts"),
    import("./serve.ts"),
  ]);
  // Node.js otherwise writes NODE_COMPILE_CACHE at exit, which a killed node never reaches.
  flushCompileCache();
  setGcFlags();
  const { name, logLevel: level, logFormat } = config;
  // Opening this stream makes Node set a pipe or socket to non-blocking, which the log relies on.
  process.stdout.on("error", () => {});
  const isColourful = isatty(STDOUT);
  const isPretty = logFormat === "pretty" || (logFormat === "auto" && isColourful);
  const log = openLog({ name, level, isPretty, isColourful, fd: STDOUT });
  // All the settings in force are many lines of a terminal.
  log.info(`quorate ${about.version} starts${isPretty ? "" : `: ${flagsOf(config)}`}`);
  for (const warning of warnings) log.warn(warning);
  const begin = (signal: AbortSignal) => serve({ config, log, signal });
  const { clients, peers } = portsWithTls(config);
  const hasTls = clients || peers;
  // Systemd sends SIGHUP to reload, and there is no terminal that could hang up.
  const isService = process.env["SYSTEMD_EXEC_PID"] === String(process.pid);
  if (isService && !hasTls) {
    process.on("SIGHUP", () => log.info("SIGHUP: there are no certificates to read anew"));
  }
  return hasTls || isService
    ? runUntilSignal(log, begin, ["SIGINT", "SIGTERM"])
    : runUntilSignal(log, begin);
}
