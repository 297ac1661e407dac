/** `quorate man`: generates the manual page from the help of all commands. */
import { type Command, Help, type Option } from "commander";
import { EXIT_CODES } from "../exit.ts";

const NOTES = `
Example:
  quorate man | man -l -`;

export function addManCommand(program: Command): void {
  program
    .command("man")
    .description("Print the manual page.")
    .addHelpText("after", NOTES)
    .action(() => void process.stdout.write(manualPage(program)));
}

/** The page in the format of man(7). */
function manualPage(program: Command): string {
  const commands = leavesOf(program);
  const common = commonOptions(commands);
  const isOwn = (option: Option) => !common.some(({ flags }) => flags === option.flags);
  return [
    `.TH QUORATE 1 "" "quorate ${program.version()}"`,
    `.SH NAME\nquorate \\- ${escaped(program.description())}`,
    ".SH SYNOPSIS\n.B quorate\n[\\fIcommon option\\fR ...]\n.I command\n[\\fIoption\\fR ...]",
    // Disables hyphenation and justification, so that commands can be copied from the page.
    ".nh\n.ad l",
    ".SH COMMANDS",
    ...commands.map((command) => sectionOf(command, optionsOf(command).filter(isOwn))),
    ".SH COMMON OPTIONS",
    "Client commands accept these before or after the name of the command.",
    ...common.map(entryOf),
    `.SH EXIT STATUS\n${escaped(EXIT_CODES.replace(/^\s*Exit codes: /, ""))}`,
    "",
  ].join("\n");
}

/** Returns the commands without subcommands, such as `lease grant` but not `lease`. */
function leavesOf(command: Command): readonly Command[] {
  const inner = command.createHelp().visibleCommands(command);
  const own = inner.filter((each) => each.name() !== "help");
  return own.length === 0 ? [command] : own.flatMap(leavesOf);
}

function optionsOf(command: Command): readonly Option[] {
  return command.createHelp().visibleOptions(command);
}

/** The options that most commands have. */
function commonOptions(commands: readonly Command[]): readonly Option[] {
  const all = new Map<string, { option: Option; count: number }>();
  for (const option of commands.flatMap(optionsOf)) {
    const id = `${option.flags} ${option.description}`;
    all.set(id, { option, count: (all.get(id)?.count ?? 0) + 1 });
  }
  const isCommon = ({ count }: { readonly count: number }) => count > commands.length / 2;
  return [...all.values()].filter(isCommon).map(({ option }) => option);
}

function sectionOf(command: Command, options: readonly Option[]): string {
  const help = command.createHelp();
  const notes = notesOf(command).replace(EXIT_CODES.trim(), "").trim();
  return [
    `.SS ${escaped(help.commandUsage(command))}`,
    escaped(help.commandDescription(command)),
    ...help.visibleArguments(command).map((argument) => {
      return `.TP\n.I ${escaped(argument.name())}\n${escaped(help.argumentDescription(argument))}`;
    }),
    ...options.map(entryOf),
    ...(notes === "" ? [] : [`.PP\n.EX\n${escaped(notes)}\n.EE`]),
  ].join("\n");
}

/** Returns the text that follows the options in a command's help. */
function notesOf(command: Command): string {
  const written: string[] = [];
  const before = command.configureOutput();
  command.configureOutput({ writeOut: (text) => void written.push(text) });
  command.outputHelp();
  command.configureOutput(before);
  return written.slice(1).join("");
}

function entryOf(option: Option): string {
  return `.TP\n.B ${escaped(option.flags)}\n${escaped(new Help().optionDescription(option))}`;
}

/** Escapes text for roff: backslashes, dashes, and a dot or quote at the start of a line. */
function escaped(text: string): string {
  return text
    .trim()
    .replaceAll("\\", "\\e")
    .replaceAll("…", "...") // Terminals without UTF-8 would drop the ellipsis.
    .replaceAll("-", "\\-")
    .replace(/^(?=[.'])/gm, "\\&");
}
