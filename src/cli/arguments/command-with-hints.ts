/** A commander command that detects more usage errors, and adds a hint to them. */
import { Command, type ErrorOptions, type Option, type ParseOptionsResult } from "commander";
import { isTypoOf } from "../../lib/parse.ts";
import { commandHint, optionHint } from "./hints.ts";
import { hasSecretOption } from "./secrets.ts";
import { warn } from "../session.ts";

/** The quoted option of an error, as in `'--token=VALUE'` or MySQL's `'-pVALUE'`. */
const OPTION_WITH_VALUE = /('--[^=]*=|'-p(?=[^']{4})).*'/s;

export class CommandWithHints extends Command {
  override createCommand(name?: string): Command {
    return new CommandWithHints(name);
  }

  /** Commander takes any word after an option as its value, even another option. */
  override parseOptions(args: string[]): ParseOptionsResult {
    const [first = ""] = args;
    // Commander would read this as -V, followed by more short options.
    if (hasOption(this, "-V") && /^-V./.test(first)) this.error(`error: unknown option '${first}'`);
    for (let at = 0; at < args.length && args[at] !== "--"; at++) {
      const option = optionNamed(this, args[at] ?? "");
      if (option?.required === true) this.#checkValue(option, args[++at] ?? "");
    }
    return super.parseOptions(args);
  }

  #checkValue({ flags, long }: Option, value: string): void {
    const [flag = ""] = value.split("=");
    const startsProgram = value === "--" && this.registeredArguments.at(-1)?.variadic === true;
    if (startsProgram || hasOption(this, flag) || flag === "--help" || flag === "-h") {
      const problem = `error: option '${flags}' argument missing before ${flag}`;
      this.error(`${problem}; if that is the value, write ${long}=${flag}`);
    }
    if (/^--[a-z]/.test(value)) warn(`${flag} is used as the value of ${long}, not as an option`);
  }

  override error(original: string, options?: ErrorOptions): never {
    const code = options?.code ?? "";
    const message = this.#withoutValues(original, code);
    // A command without arguments, such as `serve --version`, prints the version and exits.
    const wantsVersion = code.includes("Option") && /^(-V|--version)$/.test(this.args.join(" "));
    if (wantsVersion) programOf(this).parseOptions(["--version"]);
    const hint = this.#hint(message, code);
    // The hint replaces commander's "Did you mean" suggestion, which is on the second line.
    const text =
      hint === undefined
        ? `${withoutUnlikelySuggestions(message)}${this.#advice(message, code)}`
        : `${message.split("\n")[0]}; ${hint}`;
    return super.error(text, options);
  }

  /** Removes the words that have no known meaning, where they may be a password. */
  #withoutValues(message: string, code: string): string {
    if (code === "commander.unknownOption") return message.replace(OPTION_WITH_VALUE, "$1…'");
    if (code === "commander.unknownCommand") return message.replace(/('[^']*:).*'/s, "$1…'");
    if (code !== "commander.excessArguments") return message;
    const setsPassword = /^\S+ (auth enable|user set)$/.test(namesOf(this).join(" "));
    const mayHaveLogin = this.args.slice(this.registeredArguments.length).some(resemblesLogin);
    return setsPassword || mayHaveLogin || hasSecretOption()
      ? message.replace(/(but got \d+):.*/s, "$1.")
      : message;
  }

  #hint(message: string, code: string): string | undefined {
    const names = namesOf(this).slice(1);
    if (code === "commander.unknownCommand") return commandHint([...names, ...this.args]);
    if (code !== "commander.unknownOption") return undefined;
    const [, option = ""] = /'([^'=]*)/.exec(message) ?? [];
    // The hints name client commands, so they do not apply to commands that do not connect.
    const isClient = this.commands.length > 0 || hasOption(this, "--endpoints");
    const isMisplaced = this.commands.some((inner) => hasOption(inner, option));
    const hint = isClient ? optionHint(names, option) : undefined;
    return hint ?? (isMisplaced ? "put it after the command" : undefined);
  }

  #advice(message: string, code: string): string {
    switch (code) {
      case "commander.missingArgument":
        return `; usage: ${this.#usage}`;
      case "commander.excessArguments": {
        const last = this.registeredArguments.length - 1;
        const isText = this.registeredArguments[last]?.name() === "value";
        const text = hasSecretOption() ? "…" : this.args.slice(last).join(" ");
        return isText ? ` Put quotes around the value: "${text}"` : ` Usage: ${this.#usage}`;
      }
      case "commander.unknownOption": {
        const mayBeArgument = this.registeredArguments.length > 0 && /'-[^-]{2}/.test(message);
        return mayBeArgument ? "; if it is an argument, put -- before it" : "";
      }
      // In etcdctl, --prefix takes no value.
      case "commander.optionMissingArgument":
        return message.includes("--prefix") ? "; it takes the prefix, as in --prefix app/" : "";
      default:
        return "";
    }
  }

  get #usage(): string {
    return `${namesOf(this).join(" ")} ${this.usage()}`;
  }
}

/** Commander suggests commands that share only a few letters, such as `lock` for `clone`. */
function withoutUnlikelySuggestions(message: string): string {
  const suggestion = /^(error: unknown command '(.*)')\n\(Did you mean (?:one of )?(.*)\?\)$/;
  const [, problem, word = "", names = ""] = suggestion.exec(message) ?? [];
  if (problem === undefined) return message;
  return names.split(", ").some((name) => isTypoOf(word, name)) ? message : problem;
}

function optionNamed({ options }: Command, flag: string): Option | undefined {
  return options.find(({ long, short }) => flag === long || flag === short);
}

function hasOption(command: Command, flag: string): boolean {
  return optionNamed(command, flag) !== undefined;
}

function programOf(command: Command): Command {
  return command.parent === null ? command : programOf(command.parent);
}

function namesOf(command: Command): readonly string[] {
  const { parent } = command;
  return [...(parent === null ? [] : namesOf(parent)), command.name()];
}

/** Whether a word has the form `name:password`, unlike a URL, an address or a time. */
function resemblesLogin(word: string): boolean {
  return /^[^:]+:(?!\/\/|[\d:]*$)/.test(word);
}
