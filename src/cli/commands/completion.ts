/**
 * `quorate completion`: prints a shell script for tab completion. The script calls the hidden
 * command `quorate complete`, so completions always match the installed version.
 */
import { Argument, type Command, type Option } from "commander";
import { globalOptions, subcommand } from "../arguments/global-options.ts";

const SCRIPTS = {
  bash: `_quorate() {
  local IFS=$'\\n'
  local found=($(quorate complete -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
  COMPREPLY=("\${found[@]%%$'\\t'*}")
}
complete -o default -F _quorate quorate
`,
  zsh: `#compdef quorate
_quorate() {
  local -a found
  found=("\${(@f)$(quorate complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)}")
  found=("\${(@)found/$'\\t'/:}")
  if [[ -n "$found" ]]; then _describe quorate found; else _files; fi
}
compdef _quorate quorate
# The file is the function itself where zsh has loaded it from its fpath.
if [[ "$funcstack[1]" == _quorate ]]; then _quorate; fi
`,
  fish: `function __quorate
  set -l found (quorate complete -- (commandline -opc)[2..] (commandline -ct) 2>/dev/null)
  if set -q found[1]
    printf '%s\\n' $found
  else
    __fish_complete_path (commandline -ct)
  end
end
complete -c quorate -f -a '(__quorate)'
`,
} as const;

const NOTES = `
Examples:
  source <(quorate completion bash)
  quorate completion bash > ~/.local/share/bash-completion/completions/quorate
  quorate completion zsh > "\${fpath[1]}/_quorate"
  quorate completion fish > ~/.config/fish/completions/quorate.fish`;

export function addCompletionCommand(program: Command): void {
  program
    .command("completion")
    .description("Print a shell completion script.")
    .addArgument(new Argument("<shell>", "the shell").choices(Object.keys(SCRIPTS)))
    .addHelpText("after", NOTES)
    .action((shell: keyof typeof SCRIPTS) => void process.stdout.write(SCRIPTS[shell]));
  program
    .command("complete", { hidden: true })
    .argument("[words...]")
    .action((words: readonly string[]) => {
      const found = completions(program, words);
      process.stdout.write(found.map(({ word, about }) => `${word}\t${about}\n`).join(""));
    });
}

interface Completion {
  readonly word: string;
  readonly about: string;
}

/** Returns the completions of the last word. If there are none, the shell completes file names. */
function completions(program: Command, words: readonly string[]): readonly Completion[] {
  const current = words.at(-1) ?? "";
  let command = program;
  /** The option whose value comes next. */
  let pendingOption: Option | undefined;
  for (const word of words.slice(0, -1)) {
    if (word === "--") return [];
    const [previous, inner] = [pendingOption, subcommand(command, word)];
    pendingOption = undefined;
    if (previous !== undefined) continue;
    if (word.startsWith("-"))
      pendingOption = optionsOf(command).find(
        (option) => option.required && [option.short, option.long].includes(word),
      );
    else if (inner !== undefined) command = inner;
  }
  return candidatesFor(command, pendingOption, current).filter(({ word }) =>
    word.startsWith(current),
  );
}

function candidatesFor(
  command: Command,
  pendingOption: Option | undefined,
  current: string,
): readonly Completion[] {
  const help = command.createHelp();
  if (pendingOption !== undefined)
    return (pendingOption.argChoices ?? []).map((word) => ({ word, about: "" }));
  if (current.startsWith("-")) {
    return optionsOf(command).map(({ long, short, description }) => {
      return { word: long ?? short ?? "", about: description };
    });
  }
  const choices = command.registeredArguments.flatMap(({ argChoices = [] }) => argChoices);
  return [
    ...choices.map((word) => ({ word, about: "" })),
    ...help.visibleCommands(command).map((inner) => {
      return { word: inner.name(), about: inner.description() };
    }),
  ];
}

/** Global options may also precede a command. */
function optionsOf(command: Command): readonly Option[] {
  const own = command.createHelp().visibleOptions(command);
  const takesGlobals = command.parent === null || command.commands.length > 0;
  return takesGlobals ? [...own, ...globalOptions()] : own;
}
