/** Builds and runs the `quorate` program, and maps errors to a message and an exit code. */
import { type Command, CommanderError, InvalidArgumentError } from "commander";
import about from "../../package.json" with { type: "json" };
import { CommandWithHints } from "./command-with-hints.ts";
import { addAuthCommands } from "./auth-command.ts";
import { addBackupCommand } from "./backup-command.ts";
import { addCertsCommands } from "./certs-command.ts";
import { addCompactCommand } from "./compact-command.ts";
import { addCompletionCommand } from "./completion-command.ts";
import { addDeleteCommand } from "./delete-command.ts";
import { addDuCommand } from "./du-command.ts";
import { CommandError, EXIT, Interrupted } from "./exit.ts";
import { addExportCommand } from "./export-command.ts";
import { globalOptionsHelp, moveGlobalOptionsAfterCommand } from "./global-options.ts";
import { wildcardWarnings } from "./hints.ts";
import { addHistoryCommand } from "./history-command.ts";
import { addImportCommand } from "./import-command.ts";
import { addKeyCommands } from "./key-commands.ts";
import { addLeaderCommand } from "./leader-command.ts";
import { addLeaseCommands } from "./lease-commands.ts";
import { addListCommand } from "./list-command.ts";
import { addLockCommand } from "./lock-command.ts";
import { addManCommand } from "./man-command.ts";
import { addMemberCommands } from "./member-command.ts";
import { oneLine } from "./output.ts";
import { addQuotaCommands } from "./quota-command.ts";
import { exitOnOutputError, warn } from "./session.ts";
import { addStatusCommand } from "./status-command.ts";
import { addTokenCommands } from "./token-command.ts";
import { addTopCommand } from "./top-command.ts";
import { addTxnCommand } from "./txn-command.ts";
import { addUndoCommand } from "./undo/command.ts";
import { addUserCommands } from "./user-commands.ts";
import { normalizeVariables, variableWarnings } from "./variables.ts";
import { addWatchCommand } from "./watch-command.ts";
import { formatChoices } from "./choices.ts";
import { AmbiguousArgumentError } from "../lib/operator-error.ts";
import { InputError } from "../lib/node-text.ts";
import { addEtcdCommand, etcdArguments, runAsEtcd } from "./etcd-command.ts";
import { addEtcdSnapshotCommand } from "./etcd-snapshot-command.ts";
import { addInspectCommand } from "./inspect-command.ts";
import { addRecoverCommand } from "./recover-command.ts";
import { addRestoreCommand } from "./restore-command.ts";
import { addServeCommand } from "./serve-command.ts";

const COMMANDS = [
  addServeCommand,
  addEtcdCommand,
  addKeyCommands,
  addDeleteCommand,
  addHistoryCommand,
  addUndoCommand,
  addListCommand,
  addWatchCommand,
  addTxnCommand,
  addLockCommand,
  addLeaseCommands,
  addMemberCommands,
  addLeaderCommand,
  addAuthCommands,
  addUserCommands,
  addTokenCommands,
  addStatusCommand,
  addTopCommand,
  addDuCommand,
  addQuotaCommands,
  addCompactCommand,
  addBackupCommand,
  addExportCommand,
  addImportCommand,
  addCertsCommands,
  addRestoreCommand,
  addRecoverCommand,
  addInspectCommand,
  addEtcdSnapshotCommand,
  addCompletionCommand,
  addManCommand,
];

export function createProgram(): Command {
  const program = new CommandWithHints("quorate")
    .description("A replicated key-value server that can replace etcd, and its client.")
    .version(about.version)
    .configureOutput({
      writeOut: printHelp,
      outputError: (text, write) => write(formatUsageError(text)),
    })
    .addHelpText("after", ({ command }) => globalOptionsHelp(command))
    .showSuggestionAfterError()
    .exitOverride();
  for (const add of COMMANDS) add(program);
  // Otherwise --version and -V would match anywhere, even in a value such as -Verbose.
  return program.enablePositionalOptions();
}

/** Runs the command in `process.argv`, and sets `process.exitCode`. */
export async function runCommandLine(): Promise<void> {
  const program = createProgram();
  normalizeVariables(process.env);
  const warnings = variableWarnings(program, process.env);
  program.hook("preAction", (_program, command) => {
    // Skipped for `serve`, which logs the warnings itself, and for shell completion.
    if (!["serve", "complete"].includes(command.name())) warnings.splice(0).forEach(warn);
    wildcardWarnings(command).forEach(warn);
  });
  try {
    const etcdArgs = etcdArguments(process);
    if (etcdArgs !== null) return await runAsEtcd(etcdArgs, program);
    await program.parseAsync(moveGlobalOptionsAfterCommand(program, process.argv.slice(2)), {
      from: "user",
    });
  } catch (error) {
    // A misspelled variable may be the cause.
    if (error instanceof InputError) warnings.forEach(warn);
    process.exitCode = exitCodeOf(error);
    const { cause } = error as Error;
    if (cause instanceof AmbiguousArgumentError)
      process.stderr.write(formatChoices(process.argv.slice(2), cause.ambiguity));
  }
}

/** Prints the error in one line, unless commander has printed it. */
function exitCodeOf(error: unknown): number {
  if (error instanceof InvalidArgumentError || error instanceof InputError) {
    return fail(error.message, EXIT.usage);
  }
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.done : EXIT.usage;
  // Exits immediately, because unread output would keep the process alive.
  if (error instanceof Interrupted) process.exit(error.exitCode);
  if (error instanceof CommandError) return fail(error.message, error.exitCode);
  if ((error as NodeJS.ErrnoException).syscall === "uv_cwd") {
    return fail("the working directory cannot be read: change to another one", EXIT.usage);
  }
  throw error;
}

function fail(message: string, exitCode: number): number {
  warn(message);
  return exitCode;
}

/** A reader such as `head` may close the output before it has read all. */
function printHelp(text: string): void {
  process.stdout.on("error", (error) => exitOnOutputError(error, "read"));
  process.stdout.write(text);
}

/**
 * Reformats an error of commander as one `quorate:` line, and adds "see --help" if it has no hint.
 */
function formatUsageError(text: string): string {
  const line = text
    .replace(/^error: /, "quorate: ")
    .trim()
    .replaceAll("\n", " ")
    .replace(/'$/, "'; see --help");
  return `${oneLine(line)}\n`;
}
