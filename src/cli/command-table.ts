/** Loads the commands on demand. Loading and defining all takes a third of a short call. */
import type { Command } from "commander";

type AddCommands = (program: Command) => void;
type Entry = readonly [names: readonly string[], load: () => Promise<AddCommands>];

/**
 * The commands in the order of the help, with their aliases. A command that describes the other
 * commands has no name here, so that it runs with all of them.
 */
const COMMANDS: readonly Entry[] = [
  [["serve"], async () => (await import("./commands/serve.ts")).addServeCommand],
  [["etcd"], async () => (await import("./commands/etcd.ts")).addEtcdCommand],
  [
    ["get", "put", "set", "increment"],
    async () => (await import("./commands/key.ts")).addKeyCommands,
  ],
  [["del", "rm", "delete"], async () => (await import("./commands/delete.ts")).addDeleteCommand],
  [["history"], async () => (await import("./commands/history.ts")).addHistoryCommand],
  [["undo"], async () => (await import("./undo/command.ts")).addUndoCommand],
  [["push", "copy", "pull"], async () => (await import("./folders/commands.ts")).addFolderCommands],
  [["list", "ls"], async () => (await import("./commands/list.ts")).addListCommand],
  [["watch"], async () => (await import("./commands/watch.ts")).addWatchCommand],
  [["wait"], async () => (await import("./commands/wait.ts")).addWaitCommand],
  [["txn"], async () => (await import("./commands/txn.ts")).addTxnCommand],
  [["lock"], async () => (await import("./commands/lock.ts")).addLockCommand],
  [["lease"], async () => (await import("./commands/lease.ts")).addLeaseCommands],
  [["member"], async () => (await import("./commands/member.ts")).addMemberCommands],
  [["leader"], async () => (await import("./commands/leader.ts")).addLeaderCommand],
  [["auth"], async () => (await import("./commands/auth.ts")).addAuthCommands],
  [["user", "role"], async () => (await import("./commands/user.ts")).addUserCommands],
  [["token"], async () => (await import("./commands/token.ts")).addTokenCommands],
  [["status"], async () => (await import("./commands/status.ts")).addStatusCommand],
  [["top"], async () => (await import("./commands/top.ts")).addTopCommand],
  [["du"], async () => (await import("./commands/du.ts")).addDuCommand],
  [["quota"], async () => (await import("./commands/quota.ts")).addQuotaCommands],
  [["compact"], async () => (await import("./commands/compact.ts")).addCompactCommand],
  [["backup"], async () => (await import("./commands/backup.ts")).addBackupCommand],
  [["export"], async () => (await import("./commands/export.ts")).addExportCommand],
  [["import"], async () => (await import("./commands/import.ts")).addImportCommand],
  [["certs"], async () => (await import("./commands/certs.ts")).addCertsCommands],
  [["restore"], async () => (await import("./commands/restore.ts")).addRestoreCommand],
  [["recover"], async () => (await import("./commands/recover.ts")).addRecoverCommand],
  [["inspect"], async () => (await import("./commands/inspect.ts")).addInspectCommand],
  [
    ["etcd-snapshot"],
    async () => (await import("./commands/etcd-snapshot.ts")).addEtcdSnapshotCommand,
  ],
  [[], async () => (await import("./commands/completion.ts")).addCompletionCommand],
  [[], async () => (await import("./commands/man.ts")).addManCommand],
];

/** Adds the command `name`, and those of the same module. For any other name, it adds all. */
export async function addCommands(program: Command, name = ""): Promise<void> {
  const named = COMMANDS.find(([names]) => names.includes(name));
  const entries = named === undefined ? COMMANDS : [named];
  for (const add of await Promise.all(entries.map(([, load]) => load()))) add(program);
}
