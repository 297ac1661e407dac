/** `quorate watch`: prints changes as they happen, or runs a program for each of them. */
import { Argument, type Command, Option } from "commander";
import type { WatchEvent, WatchEventKind, WatchOptions } from "../../client/index.ts";
import { type Change, formatChange } from "../change-output.ts";
import { runProgram, splitAtDashes } from "../child/run-program.ts";
import { type Output, decodeUtf8 } from "../output.ts";
import { CommandError, EXIT, EXIT_CODES, interruptible } from "../exit.ts";
import { readEventKinds, readName, integerParser, onlyOnce } from "../argument-parsers.ts";
import { type CommonOptions, type Session, withCommonOptions, withSession } from "../session.ts";

interface WatchFlags extends CommonOptions {
  readonly prefix?: string;
  readonly since?: number;
  readonly initial?: boolean;
  readonly events?: readonly WatchEventKind[];
  readonly prev?: boolean;
}

/** Linux limits an environment variable, including its name, to 128 KiB. */
const VARIABLE_BYTES_MAX = 100_000;

const RESET =
  "changes were missed because of a restore, a compaction or an outage: listing the current keys";

const NOTES = `
The watch runs until Ctrl-C, survives node failures, and shows each change once. A program after --
runs once for each change, in order, with these variables:
  QUORATE_EVENT     put, delete or expire
  QUORATE_KEY       the key
  QUORATE_VALUE     the new value, if it is text of at most 100,000 bytes
  QUORATE_REVISION  the revision of the change
If the program fails, the watch exits with the same code and prints how to resume: with --since, or
with --initial if it had not yet processed all existing keys. Resuming repeats all changes of the
revision at which the program failed.

Examples:
  quorate watch greeting
  quorate watch --prefix app/ --initial
  quorate watch --prefix '' --since 1 --events delete,expire --prev
  quorate watch --prefix app/ -- sh -c 'echo "$QUORATE_KEY is $QUORATE_VALUE"'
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
    .option("--prev", "also show previous values");
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action((_key: unknown, _words: unknown, flags: WatchFlags) => {
      const { before, after } = splitAtDashes(command.args, process.argv);
      const options = optionsFrom(before, flags);
      return withSession(flags, "read", (session) => {
        return interruptible((signal) => watch(session, { ...options, signal }, after));
      });
    });
}

/** Prints each change, or runs the program for it, until the signal is aborted. */
async function watch(
  session: Session,
  options: WatchOptions & { readonly signal: AbortSignal },
  words: readonly string[],
): Promise<void> {
  let isInitial = options.initial === true;
  for await (const event of session.client.watch(options)) {
    if (event.type === "synced") isInitial = false;
    if (event.type === "reset") {
      isInitial = true;
      session.warn(RESET);
    }
    if (words.length === 0) print(event, session.output, options);
    else if ("key" in event) {
      const code = await runProgram(words, {
        env: environmentOf(event, session),
        warn: session.warn,
      });
      options.signal.throwIfAborted();
      if (code === EXIT.done) continue;
      // Initial keys arrive in key order, not revision order, so there is no revision to resume
      // from.
      const again = isInitial
        ? "start again with --initial"
        : `resume with --since ${event.revision - 1}`;
      throw new CommandError(`the program exited with ${code} for ${event.key}: ${again}`, code);
    }
  }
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
    output.printResult(formatChange(event, { output, previous }));
  } else if (event.type !== "progress" && output.format === "json") {
    output.print("", { event: event.type, revision: event.revision });
  }
}

function environmentOf(event: Change, { environment, warn }: Session) {
  const { type, key, revision } = event;
  const value = event.type === "put" ? decodeUtf8(event.bytes) : undefined;
  const fits = (text: string | null) => {
    return text !== null && !text.includes("\0") && Buffer.byteLength(text) <= VARIABLE_BYTES_MAX;
  };
  if (value !== undefined && !fits(value)) warn(`QUORATE_VALUE cannot hold the value of ${key}`);
  if (!fits(key)) warn(`QUORATE_KEY cannot hold ${key}`);
  return {
    ...environment,
    QUORATE_EVENT: type,
    QUORATE_REVISION: String(revision),
    QUORATE_KEY: fits(key) ? key : undefined,
    QUORATE_VALUE: value !== undefined && value !== null && fits(value) ? value : undefined,
  };
}
