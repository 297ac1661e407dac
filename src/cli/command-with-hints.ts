/** A commander command that adds a hint to usage errors. */
import { Command, type ErrorOptions } from "commander";
import { commandHint, optionHint } from "./hints.ts";

export class CommandWithHints extends Command {
  override createCommand(name?: string): Command {
    return new CommandWithHints(name);
  }

  override error(message: string, options?: ErrorOptions): never {
    const code = options?.code ?? "";
    const hint = this.#hint(message, code);
    // The hint replaces commander's "Did you mean" suggestion, which is on the second line.
    const text =
      hint === undefined
        ? `${message}${this.#advice(message, code)}`
        : `${message.split("\n")[0]}; ${hint}`;
    return super.error(text, options);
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
        const text = this.args.slice(last).join(" ");
        return isText ? ` Put quotes around the value: "${text}"` : ` Usage: ${this.#usage}`;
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

function hasOption({ options }: Command, flag: string): boolean {
  return options.some(({ long, short }) => flag === long || flag === short);
}

function namesOf(command: Command): readonly string[] {
  const { parent } = command;
  return [...(parent === null ? [] : namesOf(parent)), command.name()];
}
