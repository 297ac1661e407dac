/** Builds and runs the `quorate` program, and maps errors to a message and an exit code. */
import { type Command, CommanderError, InvalidArgumentError } from "commander";
import about from "../../package.json" with { type: "json" };
import { addCommands } from "./command-table.ts";
import { CommandWithHints } from "./arguments/command-with-hints.ts";
import { etcdArguments } from "./arguments/etcd-arguments.ts";
import { CommandError, EXIT, Interrupted } from "./exit.ts";
import {
  commandWord,
  globalOptionsHelp,
  moveGlobalOptionsAfterCommand,
} from "./arguments/global-options.ts";
import { wildcardWarnings } from "./arguments/hints.ts";
import { hideSecrets } from "./arguments/secrets.ts";
import { exitOnOutputError, warn } from "./session.ts";
import {
  hasUnknownVariables,
  normalizeVariables,
  refuseMisspelledVariables,
  variableWarnings,
} from "./arguments/variables.ts";
import { formatChoices } from "./arguments/choices.ts";
import { AmbiguousArgumentError, OperatorError } from "../lib/operator-error.ts";
import { InputError } from "../lib/input-error.ts";
import { oneLine } from "../lib/text.ts";
import { StorageError } from "../core/storage/storage-error.ts";
import { withLocalTimes } from "./arguments/times.ts";

/** With the name of a command, the program may lack the other commands. */
export async function createProgram(name?: string): Promise<Command> {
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
  await addCommands(program, name);
  // Otherwise --version and -V would match anywhere, even in a value such as -Verbose.
  return program.enablePositionalOptions();
}

/** Runs the command in `process.argv`, and sets `process.exitCode`. */
export async function runCommandLine(): Promise<void> {
  normalizeVariables(process.env);
  const args = process.argv.slice(2);
  const etcdArgs = etcdArguments(process);
  const partial = await createProgram(etcdArgs === null ? commandWord(args) : "etcd");
  // A variable that this command does not read may belong to another one.
  const program = hasUnknownVariables(partial, process.env) ? await createProgram() : partial;
  const warnings = variableWarnings(program, process.env);
  program.hook("preAction", (_program, command) => {
    if (command.name() !== "complete") refuseMisspelledVariables(program, process.env, command);
    // Skipped for `serve`, which logs the warnings itself, and for shell completion.
    if (!["serve", "complete"].includes(command.name())) warnings.splice(0).forEach(warn);
    wildcardWarnings(command).forEach(warn);
  });
  try {
    if (etcdArgs !== null) {
      refuseMisspelledVariables(program, process.env);
      const { runAsEtcd } = await import("./commands/etcd.ts");
      return await runAsEtcd(etcdArgs, program);
    }
    await program.parseAsync(moveGlobalOptionsAfterCommand(program, args), { from: "user" });
  } catch (error) {
    // A misspelled variable may be the cause.
    if (error instanceof InputError) warnings.forEach(warn);
    process.exitCode = exitCodeOf(error);
    if (error instanceof AmbiguousArgumentError)
      process.stderr.write(formatChoices(args, error.ambiguity));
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
  if (error instanceof OperatorError || error instanceof StorageError) {
    return fail(withLocalTimes(error.message), EXIT.failed);
  }
  if ((error as NodeJS.ErrnoException).syscall === "uv_cwd") {
    return fail("the working directory cannot be read: change to another one", EXIT.usage);
  }
  if (error instanceof TypeError && lacksZstandard()) {
    const needs = "this command needs Node.js 22.19 or later, except 23.0 to 23.7";
    return fail(`${needs}; this is ${process.versions.node}`, EXIT.failed);
  }
  throw error;
}

/**
 * Without Zstandard, the main module of undici throws while it loads. These versions are not
 * refused at startup, because the commands that do not load it work there.
 */
function lacksZstandard(): boolean {
  return !("createZstdDecompress" in process.getBuiltinModule("node:zlib"));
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
  const line = hideSecrets(text)
    .replace(/^error: /, "quorate: ")
    .trim()
    .replaceAll("\n", " ")
    .replace(/'$/, "'; see --help");
  return `${oneLine(line)}\n`;
}
