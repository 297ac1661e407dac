/** `quorate push` and `quorate pull`: a folder's files as the keys with a prefix, and back. */
import { Argument, type Command, InvalidArgumentError, Option } from "commander";
import { integerParser, readName } from "../argument-parsers.ts";
import { atOption } from "../at-option.ts";
import { CommandError, EXIT } from "../exit.ts";
import { diffOption } from "../global-options.ts";
import { requireTerminal } from "../input.ts";
import { splitAtDashes } from "../child/run-program.ts";
import {
  type CommonOptions,
  hasDefaultTimeout,
  withCommonOptions,
  withSession,
} from "../session.ts";
import { undoCommand } from "../undo/command-line.ts";
import type { PullFlags } from "./pull.ts";
import type { PushFlags } from "./push.ts";

const EXCLUSIONS = `
A glob matches a name at any depth. With a slash at its start or in its middle, it matches from the
folder. With a slash at its end, it matches only folders. Braces and extended globs such as @(a|b)
work, so escape literal parentheses: '*\\(1\\)*'.
Excluded names, .git, names that begin with .quorate, and the keys of locks are never written or
deleted.`;

const PUSH_NOTES = `
Each file becomes a key: the prefix, and then its path. Only differences are written, in one
transaction of up to 128 changes and nearly 6 MiB. A file that a .gitignore inside the folder names
stops the push, unless --exclude leaves it out or --include-ignored is set.
${EXCLUSIONS}

Examples:
  quorate push ./config app/ --delete --diff
  quorate push ./config app/ --delete --exclude '*.md' --yes

Exit codes: 0 success; 1 a key changed meanwhile, nothing changed; 2 usage error; 3 failed, nothing
changed; 4 outcome unknown; 6 a file or key was skipped, or --no-atomic stopped halfway.`;

const PULL_NOTES = `
Each key becomes a file, and each changed file is replaced by a rename. The program runs when the
folder holds one whole revision that it has not yet accepted. If it fails, the next pull repeats it.
If the folder has no file in common with the prefix, --delete asks before it deletes a file.
${EXCLUSIONS}

Examples:
  quorate pull app/ ./config --at '10 minutes ago'
  quorate pull app/ /etc/app --delete --yes --watch -- sh -c 'nginx -t && nginx -s reload'

Exit codes: that of a failed program (126 if it cannot be run; 127 if it does not exist); 0 success;
1 the prefix has no keys; 2 usage error; 3 failed, nothing changed; 6 some keys were skipped, or it
stopped halfway.`;

export function addFolderCommands(program: Command): void {
  addPushCommand(program);
  addPullCommand(program);
}

function addPushCommand(program: Command): void {
  const command = program
    .command("push")
    .description("Write the files of a folder as the keys with a prefix, all or nothing.")
    .addArgument(folderArgument())
    .addArgument(prefixArgument())
    .option("--delete", "also delete the keys that have no file")
    .addOption(excludeOption())
    .option("--include-ignored", "also push the files that a .gitignore names")
    .option("--dry-run", "list every change, and write nothing")
    .addOption(diffOption("show each change of the preview as a unified diff"))
    .option("--yes", "skip the confirmation")
    .option("--no-atomic", "use several transactions if the changes do not fit one");
  withCommonOptions(command)
    .addHelpText("after", PUSH_NOTES)
    .action(async (folder: string, prefix: string, flags: CommonOptions & PushFlags) => {
      if (!flags.dryRun && !flags.yes) requireTerminal({ hasDataOnStdin: false });
      const commandFor = (revision: number): string =>
        undoCommand(command, { prefixes: [prefix], keys: [] }, revision);
      // Imported here, as the other commands start faster without it.
      const { push } = await import("./push.ts");
      const options = { ...flags, mayExtendTimeout: hasDefaultTimeout(command) };
      await withSession(options, flags.dryRun ? "read" : "write", (session) =>
        push(session, { folder, prefix, commandFor }, flags),
      );
    });
}

function addPullCommand(program: Command): void {
  const watch = new Option("--watch", "keep the folder current until it is stopped");
  const command = program
    .command("pull")
    .description("Write the keys with a prefix as the files of a folder, then run a program.")
    .usage("[options] <prefix> <folder> [-- <program> [args...]]")
    .addArgument(prefixArgument())
    .addArgument(folderArgument())
    .argument("[program...]", "the program to run after a change, after --")
    .option("--delete", "also delete the files that have no key")
    .option("--yes", "delete without confirmation, even if no file in the folder has a key")
    .addOption(excludeOption())
    .option("--dry-run", "list every change, write nothing, and run no program")
    .option("--revision <n>", "read at this revision", integerParser(1))
    .addOption(atOption())
    .addOption(watch.conflicts(["dryRun", "revision", "at"]));
  withCommonOptions(command)
    .addHelpText("after", PULL_NOTES)
    .action(async (prefix: string, folder: string, words: readonly string[]) => {
      const flags = command.opts<CommonOptions & PullFlags>();
      if (splitAtDashes(command.args, process.argv).before.length > 2) {
        const example = "quorate pull app/ /etc/app -- systemctl reload app";
        throw new CommandError(`specify the program after --, as in: ${example}`, EXIT.usage);
      }
      const { pull } = await (flags.watch ? import("./pull-watch.ts") : import("./pull.ts"));
      await withSession(flags, flags.dryRun ? "read" : "files", (session) =>
        pull(session, { folder, prefix, words }, flags),
      );
    });
}

function folderArgument(): Argument {
  return new Argument("<folder>", "the folder of the files").argParser(readName);
}

function prefixArgument(): Argument {
  return new Argument("<prefix>", "the prefix of the keys, such as app/").argParser((text) => {
    if (text.endsWith("/")) return text;
    throw new InvalidArgumentError("End the prefix with a slash, as in app/.");
  });
}

function excludeOption(): Option {
  return new Option("--exclude <glob>", "leave matching names alone; repeat it for more").argParser(
    (glob, earlier?: readonly string[]) => [...(earlier ?? []), readName(glob)],
  );
}
