/** `quorate watch`: prints changes as they happen, or runs a program for each of them. */
import { Argument, type Command, Option } from "commander";
import type { WatchEvent, WatchEventKind, WatchOptions } from "../../client/index.ts";
import { changeFormatter } from "../output/change-output.ts";
import { problemOfChange, type VariableOptions, variablesOf } from "../child/change-variables.ts";
import { runProgram, splitAtDashes } from "../child/run-program.ts";
import type { Output } from "../output/output.ts";
import { CommandError, EXIT, EXIT_CODES, interruptible } from "../exit.ts";
import {
  readEventKinds,
  readName,
  integerParser,
  onlyOnce,
} from "../arguments/argument-parsers.ts";
import { type CommonOptions, type Session, withCommonOptions, withSession } from "../session.ts";

interface WatchFlags extends CommonOptions {
  readonly prefix?: string;
  readonly since?: number;
  readonly initial?: boolean;
  readonly events?: readonly WatchEventKind[];
  readonly prev?: boolean;
  readonly value: boolean;
}

interface Program extends VariableOptions {
  readonly words: readonly string[];
}

type RunningOptions = WatchOptions & { readonly signal: AbortSignal };

const MISSED = "changes were missed because of a restore, a compaction or an outage";
const RESET = `${MISSED}: listing the current keys`;
const RESET_WITH_VALUES =
  `${MISSED}: discard what the program has built and start again with --initial, ` +
  "or add --no-value if the program needs no values and may miss deletes";

const NOTES = `
The watch runs until Ctrl-C, survives node failures, and shows each change once. A program after --
runs once for each change, in order, with these variables:
  QUORATE_EVENT     put, delete or expire
  QUORATE_KEY       the key
  QUORATE_VALUE     the new value of a put, unless --no-value is set
  QUORATE_REVISION  the revision of the change
The watch stops with exit code 3 at a value that is not text of at most 100,000 bytes, and if it has
missed changes. With --no-value, it continues in both cases.
If the program fails, the watch exits with the same code and prints how to resume: with --since, or
with --initial if it had not yet processed all existing keys. Resuming repeats all changes of the
revision at which the program failed.

Examples:
  quorate watch greeting
  quorate watch --prefix app/ --initial
  quorate watch --prefix '' --since 1 --events delete,expire --prev
  quorate watch --prefix app/ -- sh -c 'echo "$QUORATE_KEY is $QUORATE_VALUE"'
  quorate watch --prefix app/ --no-value -- systemctl reload app
${EXIT_CODES}`;

export function addWatchCommand(program: Command): void {
  const command = program
    .command("watch")
    .description("Watch a key or a prefix for changes.")
    .usage("[options] <key | --prefix text> [-- program args...]")
    .addArgument(new Argument("[key]").argParser(readName))
    .argument("[program...]", "a program to run for each change, after --")
    .option(
      "--prefix <text>",
      "watch all keys with this prefix; '' selects all keys",
      onlyOnce(String),
    )
    .option("--since <revision>", "start with the changes after this revision", integerParser(0))
    .addOption(new Option("--initial", "start with the existing keys").conflicts("since"))
    .option(
      "--events <kind,…>",
      "only these event types: put, delete, expire",
      onlyOnce(readEventKinds),
    )
    .option("--prev", "also show previous values")
    .option("--no-value", "run the program without QUORATE_VALUE, and even after missed changes");
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action((_key: unknown, _words: unknown, flags: WatchFlags) => {
      const { before, after } = splitAtDashes(command.args, process.argv);
      const options = optionsFrom(before, flags);
      const toRun = programFrom(after, flags);
      return withSession(flags, "read", (session) => {
        return interruptible((signal) =>
          toRun === null
            ? printChanges(session, { ...options, signal })
            : runForChanges(session, { ...options, signal }, toRun),
        );
      });
    });
}

/** Prints each change, until the signal is aborted. */
async function printChanges(
  { client, output, warn }: Session,
  options: RunningOptions,
): Promise<void> {
  for await (const event of client.watch(options)) {
    if (event.type === "reset") warn(RESET);
    print(event, output, options);
  }
}

/** Runs the program for each change, until the signal is aborted. Rejects with CommandError. */
async function runForChanges(
  { client, environment, warn }: Session,
  options: RunningOptions,
  program: Program,
): Promise<void> {
  let isInitial = options.initial === true;
  for await (const event of client.watch(options)) {
    if (event.type === "synced") isInitial = false;
    if (event.type === "reset") {
      if (program.passesValue) throw new CommandError(RESET_WITH_VALUES, EXIT.failed);
      isInitial = true;
      warn(RESET);
    }
    if (!("key" in event)) continue;
    // Initial keys arrive in key order, not revision order, so there is no revision to resume from.
    const again = isInitial
      ? "start again with --initial"
      : `resume with --since ${event.revision - 1}`;
    const problem = problemOfChange(event, program);
    if (problem !== null) throw new CommandError(`${problem}; ${again}`, EXIT.failed);
    const env = { ...environment, ...variablesOf(event, program) };
    const code = await runProgram(program.words, { env, warn });
    options.signal.throwIfAborted();
    if (code === EXIT.done) continue;
    throw new CommandError(`the program exited with ${code} for ${event.key}: ${again}`, code);
  }
}

/** Returns null if there is no program. Throws CommandError for an option that has no effect. */
function programFrom(words: readonly string[], { value, prev }: WatchFlags): Program | null {
  if (words.length === 0) {
    if (value) return null;
    throw new CommandError("--no-value is for a program: specify one after --", EXIT.usage);
  }
  if (prev === true) {
    const advice = "remove --prev, or read the changes from --output json";
    throw new CommandError(`a program cannot get previous values: ${advice}`, EXIT.usage);
  }
  return { words, passesValue: value };
}

/** Validates the arguments and converts them to watch options. Throws CommandError. */
function optionsFrom(before: readonly string[], flags: WatchFlags): WatchOptions {
  const { prefix, since, initial, events, prev: previous } = flags;
  const [key, ...rest] = before;
  if (rest.length > 0) {
    throw new CommandError("specify the program after --", EXIT.usage);
  }
  if ((key === undefined) === (prefix === undefined)) {
    throw new CommandError("specify either a key or --prefix", EXIT.usage);
  }
  if (initial === true && events !== undefined && !events.includes("put")) {
    throw new CommandError("--initial shows keys as put events: add put to --events", EXIT.usage);
  }
  return { key, prefix, since, initial, events, previous };
}

/** Prints one event. Omits `progress` events, which only mark a resume point. */
function print(event: WatchEvent, output: Output, { previous = false }: WatchOptions): void {
  if ("key" in event) {
    output.printAll([event], changeFormatter({ output, previous }));
  } else if (event.type !== "progress" && output.format === "json") {
    output.print("", { event: event.type, revision: event.revision });
  }
}
