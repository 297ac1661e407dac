/** `quorate push`, `pull` and `copy`: between a folder's files and prefixes of keys. */
import { Argument, type Command, InvalidArgumentError, Option } from "commander";
import { integerParser, onlyOnce, readName } from "../arguments/argument-parsers.ts";
import { atOption } from "../arguments/at-option.ts";
import { CommandError, EXIT } from "../exit.ts";
import { diffOption } from "../arguments/global-options.ts";
import { requireTerminal } from "../arguments/input.ts";
import { splitAtDashes } from "../child/run-program.ts";
import {
  type CommandKind,
  type CommonOptions,
  hasDefaultTimeout,
  withCommonOptions,
  withSession,
} from "../session.ts";
import { undoCommand, type UndoPoint } from "../undo/command-line.ts";
import type { CopyFlags } from "./copy.ts";
import type { PullFlags } from "./pull.ts";
import type { PushFlags } from "./push.ts";
import type { WriteFlags } from "./write-prefix.ts";

const EXCLUSIONS = `
A glob matches a name at any depth. With a slash at its start or in its middle, it matches from the
folder. With a slash at its end, it matches only folders. Braces and extended globs such as @(a|b)
work, so escape literal parentheses: '*\\(1\\)*'.
Excluded names, .git, names that begin with .quorate, and the keys of locks are never written or
deleted.`;

const WRITE_EXIT_CODES = `\
Exit codes: 0 success; 1 a key changed meanwhile, nothing changed, or --exit-code found differences;
2 usage error; 3 failed, nothing changed; 4 outcome unknown; 6 a file or key was skipped, or
--no-atomic stopped halfway.`;

const PUSH_NOTES = `
Each file becomes a key: the prefix, and then its path. Only differences are written, in one
transaction of up to 10,000 changes and 8 MiB, in base64. A file that Git ignores stops the push,
unless --exclude leaves it out or --include-ignored is set.
${EXCLUSIONS}

Examples:
  quorate push ./config app/ --delete --diff
  quorate push ./config app/ --delete --exclude '*.md' --yes

${WRITE_EXIT_CODES}`;

const COPY_NOTES = `
The values and remaining TTLs of one revision are copied. Only differences are written, in one
transaction of up to 10,000 changes and 8 MiB, in base64. A moved key counts as two changes. Locks
and keys with a granted lease are skipped in both prefixes. --exclude takes the globs of push.
A preview names the revision of the source. Pass it to --revision to copy what you have reviewed.
With --output raw, a write prints only the revision before it. An undo --to that revision also
reverts later writes.

Examples:
  quorate copy staging/ prod/ --delete --dry-run --diff --exit-code
  quorate copy staging/ prod/ --delete --revision 42 --yes
  quorate copy old/ new/ --move

${WRITE_EXIT_CODES}`;

const PULL_NOTES = `
Each key becomes a file, and each changed file is replaced by a rename. The program runs when the
folder holds one whole revision that it has not yet accepted. If it fails, the next pull repeats it.
The variable QUORATE_REVISION has that revision.
--delete spares the files that Git ignores, and asks before it deletes most of the folder's files.
A .gitignore is skipped if it would stop ignoring a local file.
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
  addCopyCommand(program);
}

function addPushCommand(program: Command): void {
  const command = program
    .command("push")
    .description("Write the files of a folder as the keys with a prefix, all or nothing.")
    .addArgument(folderArgument())
    .addArgument(prefixArgument())
    .option("--delete", "also delete the keys that have no file")
    .option("--include-ignored", "also push the files that Git ignores");
  withWriteOptions(command)
    .addHelpText("after", PUSH_NOTES)
    .action(async (folder: string, prefix: string, flags: CommonOptions & PushFlags) => {
      const kind = checkedKindOf(flags);
      const commandFor = (point: UndoPoint): string =>
        undoCommand(command, { prefixes: [prefix], keys: [] }, point);
      // Imported here, as the other commands start faster without it.
      const { push } = await import("./push.ts");
      const options = { ...flags, mayExtendTimeout: hasDefaultTimeout(command) };
      await withSession(options, kind, (session) =>
        push(session, { folder, prefix, commandFor }, flags),
      );
    });
}

function addCopyCommand(program: Command): void {
  const command = program
    .command("copy")
    .description("Copy or move the keys with a prefix to another prefix, all or nothing.")
    .addArgument(prefixArgument("<source>", "the prefix to read, such as staging/"))
    .addArgument(prefixArgument("<target>", "the prefix to write, such as prod/"))
    .option("--move", "also delete the source keys that are copied")
    .option("--delete", "also delete the target keys that have no source key")
    .option(
      "--revision <n>",
      "copy the source as it was at this revision",
      onlyOnce(integerParser(1)),
    );
  withWriteOptions(command)
    .addHelpText("after", COPY_NOTES)
    .action(async (source: string, prefix: string, flags: CommonOptions & CopyFlags) => {
      if (source.startsWith(prefix) || prefix.startsWith(source)) {
        throw new CommandError(`the prefixes ${source} and ${prefix} overlap`, EXIT.usage);
      }
      const kind = checkedKindOf(flags);
      const prefixes = flags.move ? [source, prefix] : [prefix];
      const commandFor = (point: UndoPoint): string =>
        undoCommand(command, { prefixes, keys: [] }, point);
      const { copy } = await import("./copy.ts");
      const options = { ...flags, mayExtendTimeout: hasDefaultTimeout(command) };
      await withSession(options, kind, (session) =>
        copy(session, { source, prefix, commandFor }, flags),
      );
    });
}

/** Adds the options that `push` and `copy` share. */
function withWriteOptions(command: Command): Command {
  command
    .addOption(excludeOption())
    .option("--dry-run", "list every change, and write nothing")
    .addOption(diffOption("show each change of the preview as a unified diff"))
    .option("--exit-code", "with --dry-run, exit with 1 if there are differences")
    .option("--yes", "skip the confirmation")
    .option("--no-atomic", "write any number of changes, in batches of 128");
  return withCommonOptions(command);
}

/** Returns the kind of a push or a copy. Throws CommandError if its options cannot work. */
function checkedKindOf({ dryRun, exitCode, yes }: WriteFlags): CommandKind {
  // A `read` would exit with 0 if a reader such as `head` closed the output.
  if (dryRun) return exitCode ? "files" : "read";
  if (exitCode) throw new CommandError("--exit-code is for a preview: add --dry-run", EXIT.usage);
  if (!yes) requireTerminal({ hasDataOnStdin: false });
  return "write";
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
    .option("--include-ignored", "do not protect the files that Git ignores")
    .option("--yes", "delete without confirmation, even most of the folder's files")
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

function prefixArgument(
  name = "<prefix>",
  about = "the prefix of the keys, such as app/",
): Argument {
  return new Argument(name, about).argParser((text) => {
    if (text.endsWith("/")) return text;
    throw new InvalidArgumentError("End the prefix with a slash, as in app/.");
  });
}

function excludeOption(): Option {
  return new Option("--exclude <glob>", "leave matching names alone; repeat it for more").argParser(
    (glob, earlier?: readonly string[]) => [...(earlier ?? []), readName(glob)],
  );
}
