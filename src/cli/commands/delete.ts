/** `quorate del`: deletes one key, all keys with a prefix, or all keys. */
import { type Command, Option } from "commander";
import type { WriteConditions } from "../../client/index.ts";
import { conditionsIn, ifRevisionOption, ifVersionOption } from "../arguments/conditions.ts";
import { CommandError, EXIT } from "../exit.ts";
import { isConfirmed } from "../arguments/input.ts";
import { onlyOnce, readName } from "../arguments/argument-parsers.ts";
import { prepareQuickExit } from "../quick-exit.ts";
import { type CommonOptions, type Session, withExamples, withSession } from "../session.ts";
import { undoCommand } from "../undo/command-line.ts";
import { pluralize } from "../output/units.ts";

interface DeleteFlags extends CommonOptions, WriteConditions {
  readonly prefix?: string;
  readonly all?: boolean;
  readonly yes?: boolean;
}

export function addDeleteCommand(program: Command): void {
  const command = program
    .command("del")
    .aliases(["rm", "delete"])
    .description("Delete a key, or many keys atomically. A missing key is not an error.")
    .argument("[key]", undefined, readName)
    .addOption(
      new Option("--prefix <text>", "delete all keys with this prefix")
        .argParser(onlyOnce(readName))
        .conflicts("all"),
    )
    .option("--all", "delete all keys, after confirmation")
    .addOption(ifVersionOption().conflicts(["prefix", "all"]))
    .addOption(ifRevisionOption().conflicts(["prefix", "all"]))
    .option("--yes", "skip the confirmation");
  withExamples(
    command,
    "quorate del greeting",
    "quorate del greeting --if-version 3",
    "quorate del --prefix session/",
    "quorate del --all --yes",
  ).action(async (key: string | undefined, flags: DeleteFlags) => {
    const named = [key, flags.prefix, flags.all].filter((each) => each !== undefined);
    if (named.length !== 1) {
      throw new CommandError("specify exactly one of a key, --prefix and --all", EXIT.usage);
    }
    await withSession(flags, "write", async (session) => {
      prepareQuickExit();
      if (key !== undefined) return deleteKey(session, key, command);
      const { prefix } = flags;
      if (prefix === undefined && flags.yes !== true) await confirm(session);
      return deleteMany(session, prefix, command);
    });
  });
}

async function deleteKey(
  { client, output }: Session,
  key: string,
  command: Command,
): Promise<void> {
  const conditions = conditionsIn(command.opts<DeleteFlags>());
  const { deleted: count, revision } = await client.delete(key, conditions);
  const deleted = count > 0;
  const message = deleted ? `${key} is deleted: revision ${revision}` : `there was no key ${key}`;
  const selection = { prefixes: [], keys: [key] };
  const undo = deleted ? undoCommand(command, selection, { change: revision }) : undefined;
  output.print(withUndo(message, undo), { key, deleted, revision, undo }, [count]);
}

/** Without a prefix, deletes all keys. */
async function deleteMany(
  { client, output }: Session,
  prefix: string | undefined,
  command: Command,
): Promise<void> {
  const deletion = prefix === undefined ? client.deleteAll() : client.deletePrefix(prefix);
  const { deleted, revision } = await deletion;
  const selection = { prefixes: [prefix ?? ""], keys: [] };
  const undo = deleted === 0 ? undefined : undoCommand(command, selection, { change: revision });
  const text = `${pluralize(deleted, "key")} deleted: revision ${revision}`;
  output.print(withUndo(text, undo), { prefix, deleted, revision, undo }, [deleted]);
}

function withUndo(text: string, undo: string | undefined): string {
  return undo === undefined ? text : `${text}\nTo undo it: ${undo}`;
}

/** Rejects with CommandError unless the user says yes. */
async function confirm({ client }: Session): Promise<void> {
  if (!process.stdin.isTTY) {
    throw new CommandError(
      "cannot ask for confirmation without a terminal: add --yes to delete all keys",
      EXIT.usage,
    );
  }
  const question = `Delete all keys (${pluralize(await client.count(), "key")})?`;
  const streams = { input: process.stdin, output: process.stderr };
  if (await isConfirmed(question, streams)) return;
  throw new CommandError("nothing was deleted", EXIT.failed);
}
