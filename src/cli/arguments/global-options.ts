/** The options that client commands share. They are accepted before the command, too. */
import { type Command, InvalidArgumentError, Option } from "commander";
import { userOption } from "./credentials.ts";
import { FORMATS } from "../output/output.ts";
import { endpointsOption, timeoutOption } from "./argument-parsers.ts";
import { tlsOptions } from "./tls-flags.ts";

/** Command groups that have a default subcommand. */
const HAS_DEFAULT: ReadonlySet<string> = new Set(["leader"]);

export function outputOption(about = "table at a terminal, json otherwise"): Option {
  return new Option("-o, --output <format>", `output format; by default ${about}`).choices(FORMATS);
}

/** For the commands that read backups. */
export function identityOption(): Option {
  return new Option("--identity <file>", "the secret keys of age for an encrypted backup");
}

/** Throws InvalidArgumentError if the command has a key for a backup, but reads the cluster. */
export function requireBackupForIdentity(command: Command, flag: "from" | "file"): void {
  const given = command.opts();
  if (given["identity"] === undefined || given[flag] !== undefined) return;
  throw new InvalidArgumentError(`--identity opens a backup: add --${flag}, or remove --identity`);
}

/** Adds `--raw`, which selects the raw format. Another `--output` would override it. */
export function withRawOption(command: Command, about: string): Command {
  const option = new Option("--raw", about).implies({ output: "raw" });
  return command.addOption(option).hook("preAction", () => {
    const { raw, output } = command.opts();
    if (raw !== true || output === "raw") return;
    throw new InvalidArgumentError(`--raw cannot be used with --output ${output}: remove one`);
  });
}

/** A diff is for reading, often through a pager, so it is text in a pipe too. */
export function diffOption(about: string): Option {
  return new Option("--diff", `${about}; implies --output table`).implies({ output: "table" });
}

/** Returns the shared options. `moveGlobalOptionsAfterCommand` requires that each takes a value. */
export function globalOptions(output = outputOption()): readonly Option[] {
  return [endpointsOption(), userOption(), ...tlsOptions(), timeoutOption(), output];
}

/** Returns the help section that lists the global options. */
export function globalOptionsHelp(program: Command): string {
  const help = program.createHelp();
  help.prepareContext({});
  const options = globalOptions();
  const width = Math.max(...options.map(({ flags }) => flags.length));
  const lines = options.map((option) => {
    return help.formatItem(option.flags, width, help.optionDescription(option), help);
  });
  return `\nOptions of client commands, before or after the command:\n${lines.join("\n")}`;
}

export function subcommand(command: Command, word: string): Command | undefined {
  return command.commands.find((inner) => inner.name() === word || inner.aliases().includes(word));
}

/**
 * Moves global options that precede the command to just after it, where commander parses them. An
 * option that is repeated after the command takes precedence. Throws InvalidArgumentError.
 */
export function moveGlobalOptionsAfterCommand(program: Command, args: readonly string[]): string[] {
  const options = globalOptions();
  const [names, moved, rest]: [string[], string[], string[]] = [[], [], [...args]];
  let command = program;
  while (command.commands.length > 0 && rest[0] !== undefined) {
    const [word] = rest;
    const inner = subcommand(command, word);
    if (inner !== undefined) {
      command = inner;
      names.push(...rest.splice(0, 1));
      continue;
    }
    const option = options.find((each) => matchesOption(word, each));
    if (option === undefined) break;
    const count = wordCount(word, option);
    if (rest.length < count) {
      throw new InvalidArgumentError(`option '${option.flags}' argument missing`);
    }
    moved.push(...rest.splice(0, count));
  }
  // Without a runnable command, the options are dropped. They would hide the help text or the error
  // about an unknown command.
  const isComplete = command.commands.length === 0 || HAS_DEFAULT.has(command.name());
  return [...names, ...(isComplete ? moved : []), ...rest];
}

/** The first word after the global options. Returns undefined if another option precedes it. */
export function commandWord([word, ...rest]: readonly string[]): string | undefined {
  if (word?.startsWith("-") !== true) return word;
  const option = globalOptions().find((each) => matchesOption(word, each));
  return option && commandWord(rest.slice(wordCount(word, option) - 1));
}

/** The number of words of an option that begins with `word`, including its value. */
function wordCount(word: string, { long, short }: Option): number {
  return word === long || word === short ? 2 : 1;
}

/** Whether `word` is the option in any form, such as `--endpoints`, `--endpoints=x` or `-ex`. */
function matchesOption(word: string, { long, short }: Option): boolean {
  return word.split("=")[0] === long || (short !== undefined && word.startsWith(short));
}
