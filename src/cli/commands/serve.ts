/** `quorate serve`: reads the configuration, and runs a node. */
import { flushCompileCache } from "node:module";
import { isatty } from "node:tty";
import { type Command, Option } from "commander";
import about from "../../../package.json" with { type: "json" };
import { NOHUP } from "../exit.ts";
import { locationWithoutLogin } from "../arguments/secrets.ts";
import { variableWarnings } from "../arguments/variables.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { ignoredVariableWarnings } from "../../server/config/etcd/sources.ts";
import {
  addSettings,
  type Config,
  formatAsFlags,
  loadConfigFile,
  resolveConfig,
} from "../../server/config/config.ts";
import { variableOf } from "../../server/config/settings.ts";
import { portsWithTls } from "../../server/config/tls-settings.ts";
import { isBelowNohup } from "../../server/process/signals.ts";

const NOTES = `
Flags override environment variables, which override the file.

Examples:
  quorate serve
  quorate serve --name n1 --data-dir n1 --client-listen 127.0.0.1:4001 \\
    --initial-cluster n1=http://127.0.0.1:5001,n2=http://127.0.0.1:5002,n3=http://127.0.0.1:5003`;

/** Adds `serve`. Its action rejects with InputError if the configuration cannot be used. */
export function addServeCommand(program: Command): void {
  const command = program
    .command("serve")
    .description("Run a node. Without options, it starts a single-node cluster.");
  const file = new Option(
    "--config <path>",
    'read settings from a JSON file such as {"name": "n1"}',
  );
  addSettings(command)
    .addOption(file.env(variableOf("config")))
    .addHelpText("after", NOTES)
    .action(async ({ config: path }: { readonly config?: string }, self: Command) => {
      const config = resolveConfig(self, path ? await loadConfigFile(path) : null);
      const { env } = process;
      return start(config, [...variableWarnings(program, env), ...ignoredVariableWarnings(env)]);
    });
}

/** Runs a node until it is stopped. Rejects with InputError before anything is opened. */
export async function start(given: Config, warnings: readonly string[]): Promise<never> {
  const config = withLoggableLocations(given);
  const { clients, peers } = portsWithTls(config);
  const hasTls = clients || peers;
  // Under systemd, SIGHUP means reload rather than a terminal hangup.
  const isService = process.env["SYSTEMD_EXEC_PID"] === String(process.pid);
  const survivesHangup = hasTls || isService || NOHUP !== null || isBelowNohup();
  // Ignores SIGHUP during startup, when there are no certificates to reload yet.
  if (survivesHangup) process.on("SIGHUP", () => {});
  // Imported here, as the client commands start faster without it.
  const [{ setV8Flags }, { openLog, openLogOutput }, { runUntilSignal }, ports, { serve }] =
    await Promise.all([
      import("../../server/process/v8-flags.ts"),
      import("../../server/process/log.ts"),
      import("../../server/process/lifetime.ts"),
      import("../../server/insecure-ports.ts"),
      import("../../server/serve.ts"),
    ]);
  const { withFlagsOf } = await import("../../server/config/etcd/translate.ts");
  ports.checkInsecurePorts(config);
  // Node.js otherwise writes NODE_COMPILE_CACHE at exit, which a killed node never reaches.
  flushCompileCache();
  setV8Flags();
  const { name, logLevel: level, logFormat } = config;
  const fds = config.logOutput.map(openLogOutput);
  const isColourful = fds.every((fd) => isatty(fd));
  const isPretty = logFormat === "pretty" || (logFormat === "auto" && isColourful);
  const [fd = process.stdout.fd, ...moreFds] = fds;
  const log = await openLog({ name, level, isPretty, isColourful, fd, moreFds });
  // The pretty format omits the effective settings, which would fill many lines of a terminal.
  log.info(`quorate ${about.version} starts${isPretty ? "" : `: ${formatAsFlags(config)}`}`);
  for (const warning of warnings) log.warn(warning);
  const begin = (signal: AbortSignal) => {
    return serve({ config, log, signal }).catch((error: unknown) => {
      if (error instanceof OperatorError) error.message = withFlagsOf(config, error.message);
      throw error;
    });
  };
  if (survivesHangup && !hasTls) {
    process.on("SIGHUP", () => log.info("SIGHUP: there are no certificates to reload"));
  }
  const stop = { timeoutSeconds: config.stopTimeout };
  return survivesHangup
    ? runUntilSignal(log, begin, { ...stop, signals: ["SIGINT", "SIGTERM"] })
    : runUntilSignal(log, begin, stop);
}

/** The node names its backup locations in its log. */
function withLoggableLocations(config: Config): Config {
  const { backupTo, restoreFrom } = config;
  return Object.freeze({
    ...config,
    backupTo: backupTo && locationWithoutLogin(backupTo),
    restoreFrom: restoreFrom && locationWithoutLogin(restoreFrom),
  });
}
