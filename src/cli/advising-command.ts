/** A command that says what to type instead, where its arguments are wrong. */
import { Command, type ErrorOptions } from "commander";

export class AdvisingCommand extends Command {
  override createCommand(name?: string): Command {
    return new AdvisingCommand(name);
  }

  override error(message: string, options?: ErrorOptions): never {
    return super.error(`${message}${this.#advice(message, options?.code ?? "")}`, options);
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
      // As etcdctl has them.
      case "commander.unknownOption":
        if (this.#hasInCommands(message)) return "; options come after the command";
        return message.includes("'--prefix'") ? "; use quorate list <prefix>" : "";
      case "commander.optionMissingArgument":
        return message.includes("--prefix") ? "; put it behind, as in --prefix app/" : "";
      default:
        return "";
    }
  }

  /** Whether one of its commands has the option that the message is about. */
  #hasInCommands(message: string): boolean {
    const options = this.commands.flatMap((command) => command.options);
    return options.some(({ long, short }) => {
      return message.includes(`'${long}'`) || message.includes(`'${short}'`);
    });
  }

  get #usage(): string {
    return `${fullName(this)} ${this.usage()}`;
  }
}

function fullName(command: Command): string {
  const { parent } = command;
  return parent === null ? command.name() : `${fullName(parent)} ${command.name()}`;
}
