/** `quorate user …` and `quorate role …`: manage users, roles and permissions. */
import { Argument, type Command, InvalidArgumentError, Option } from "commander";
import type { Permission, PermissionRange, Role, User } from "../../client/index.ts";
import {
  type AllKeysFlag,
  allKeysOption,
  prefixArgument,
  readPrefix,
  selectedPrefix,
} from "../arguments/all-keys.ts";
import { CommandError, EXIT } from "../exit.ts";
import { nonEmptyParser, onlyOnce, readName } from "../arguments/argument-parsers.ts";
import { describeRights } from "../output/permission-text.ts";
import {
  addSubcommand,
  type CommonOptions,
  sessionAction,
  type Session,
  warnIfEmpty,
  withSession,
} from "../session.ts";

interface UserFlags extends CommonOptions {
  readonly password?: true;
  readonly role?: readonly string[];
}

interface RoleFlags extends CommonOptions {
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly readWrite?: readonly string[];
  readonly allKeys?: readonly Right[];
  readonly operator?: true;
}

interface RangeFlags extends CommonOptions, AllKeysFlag {
  readonly exact?: true;
  readonly end?: string;
  readonly toLastKey?: true;
}

type Right = Permission["right"];

const RIGHTS: readonly Right[] = ["read", "write", "readwrite"];

const readEnd = nonEmptyParser("For an open range, use --to-last-key.");

export function addUserCommands(program: Command): void {
  addUsers(program.command("user").description("Manage users and their roles."));
  addRoles(program.command("role").description("Manage roles and their permissions."));
}

function addUsers(users: Command): void {
  addSubcommand(users, "set <name>", ["Create or update a user.", "set ann --password --role app"])
    .option("--password", "prompt for a new password")
    .option("--role <name>", "replace the user's roles; may be repeated", collectNames)
    .action((name: string, { password, role: roles, ...flags }: UserFlags) =>
      withSession({ ...flags, sendsPassword: password === true }, "write", async (session) => {
        const { client, passwords, warn } = session;
        commaWarnings("--role", roles).forEach(warn);
        const given = password ? await passwords.readNew(`a new password for ${name}`) : undefined;
        printUser(session, await client.users.put(readName(name), { password: given, roles }));
      }),
    );
  addSubcommand(users, "get <name>", ["Show a user.", "get ann"]).action(
    sessionAction("read", async (session, name: string) => {
      printUser(
        session,
        (await session.client.users.get(readName(name))) ?? throwNotFound("user", name),
      );
    }),
  );
  addSubcommand(users, "list", ["List all users.", "list"]).action(
    sessionAction("read", async ({ client, output }) => {
      const lines = (await client.users.list()).map((user) => {
        return { row: { name: user.name, roles: user.roles.join(" ") }, data: { ...user } };
      });
      await output.lines(lines);
      warnIfEmpty(output, "there are no users");
    }),
  );
  for (const [verb, about, method] of [
    ["grant", "Add one role to a user.", "grantRole"],
    ["revoke", "Remove one role from a user.", "revokeRole"],
  ] as const) {
    addSubcommand(users, `${verb} <name> <role>`, [about, `${verb} ann app`]).action(
      sessionAction("write", async (session, name: string, role: string) => {
        printUser(session, await session.client.users[method](readName(name), readName(role)));
      }),
    );
  }
  addDelete(users, "ann", ({ client }, name) => client.users.delete(name));
}

function addRoles(roles: Command): void {
  addRoleSet(roles);
  addSubcommand(roles, "get <name>", ["Show a role.", "get app"]).action(
    sessionAction("read", async (session, name: string) => {
      const role = await session.client.users.getRole(readName(name));
      printRole(session, role ?? throwNotFound("role", name));
    }),
  );
  addSubcommand(roles, "list", ["List all roles.", "list"]).action(
    sessionAction("read", async ({ client, output }) => {
      const lines = (await client.users.roles()).map((role) => {
        const row = { name: role.name, rights: describeRights(role) };
        return { row, data: { ...role }, raw: Object.values(row) };
      });
      await output.lines(lines);
      warnIfEmpty(output, "there are no roles");
    }),
  );
  addPermissionChanges(roles);
  addDelete(roles, "app", ({ client }, name) => client.users.deleteRole(name));
}

function addRoleSet(roles: Command): void {
  const keys = "keys with this prefix; may be repeated";
  const about = "Create a role, or replace all its permissions.";
  addSubcommand(roles, "set <name>", [about, "set app --read-write app/"])
    .option("--read <prefix>", `allow reading ${keys}`, collectPrefixes)
    .option("--write <prefix>", `allow writing ${keys}`, collectPrefixes)
    .option("--read-write <prefix>", `allow reading and writing ${keys}`, collectPrefixes)
    .option("--all-keys <right>", "allow read, write or readwrite on all keys", collectRights)
    .option("--operator", "allow changing members and leadership, compacting, and snapshots")
    .action((name: string, { read, write, readWrite, allKeys, operator, ...flags }: RoleFlags) => {
      if (!read && !write && !readWrite && !allKeys && !operator) {
        const text = "specify --read, --write, --read-write, --all-keys or --operator";
        throw new CommandError(text, EXIT.usage);
      }
      return withSession(flags, "write", async (session) => {
        commaWarnings("--read", read).forEach(session.warn);
        commaWarnings("--write", write).forEach(session.warn);
        commaWarnings("--read-write", readWrite).forEach(session.warn);
        const given = { read, write, readwrite: readWrite };
        const permissions = Object.entries(given).flatMap(([right, prefixes = []]) => {
          return prefixes.map((prefix) => ({ right, prefix }) as Permission);
        });
        permissions.unshift(...(allKeys ?? []).map((right) => ({ right, prefix: "" })));
        const wanted = { name: readName(name), permissions, operator: operator === true };
        printRole(session, await session.client.users.putRole(wanted));
      });
    });
}

function addPermissionChanges(roles: Command): void {
  const grants = "Add one permission to a role. It replaces an existing one for the same keys.";
  const grant = addSubcommand(roles, "grant <name>", [grants, "grant app read shared/"]);
  grant.addArgument(new Argument("<right>", "what to allow").choices(RIGHTS));
  withRange(grant).action((...given: [string, Right, string | undefined, RangeFlags]) => {
    const [name, right, prefix, flags] = given;
    const permission = { right, ...rangeOf(prefix, flags) };
    return withSession(flags, "write", async (session) => {
      printRole(session, await session.client.users.grantPermission(readName(name), permission));
    });
  });
  const revokes = "Remove one permission from a role.";
  withRange(addSubcommand(roles, "revoke <name>", [revokes, "revoke app shared/"])).action(
    (name: string, prefix: string | undefined, flags: RangeFlags) => {
      const range = rangeOf(prefix, flags);
      return withSession(flags, "write", async (session) => {
        printRole(session, await session.client.users.revokePermission(readName(name), range));
      });
    },
  );
}

function withRange(command: Command): Command {
  const end = new Option(
    "--end <key>",
    "select the range from the prefix, or from the first key with --all-keys, to before this key",
  );
  const toLastKey = new Option("--to-last-key", "select the range from the prefix to the last key");
  return command
    .addArgument(prefixArgument())
    .addOption(allKeysOption().conflicts(["exact", "toLastKey"]))
    .addOption(new Option("--exact", "select this one key, not a prefix").conflicts("end"))
    .addOption(end.argParser(onlyOnce(readEnd)))
    .addOption(toLastKey.conflicts(["exact", "end"]));
}

function rangeOf(given: string | undefined, flags: RangeFlags): PermissionRange {
  const { exact, end, toLastKey } = flags;
  const prefix = selectedPrefix(given, flags);
  if (exact) return { key: prefix };
  return end !== undefined || toLastKey ? { start: prefix, end } : { prefix };
}

function addDelete(
  parent: Command,
  example: string,
  remove: (session: Session, name: string) => Promise<void>,
): void {
  addSubcommand(parent, "delete <name>", [`Delete a ${parent.name()}.`, `delete ${example}`])
    .aliases(["rm", "del"])
    .action(
      sessionAction("write", async (session, name: string) => {
        await remove(session, readName(name));
        session.output.print(`${name} is deleted`, { name });
      }),
    );
}

function throwNotFound(kind: "user" | "role", name: string): never {
  throw new CommandError(`there is no ${kind} ${name}; see quorate ${kind} list`, EXIT.no);
}

function collectRepeated(text: string, before: readonly string[] = []): readonly string[] {
  if (before.length >= 1_000) throw new InvalidArgumentError("At most 1,000 are allowed.");
  return [...before, text];
}

function collectPrefixes(text: string, before?: readonly string[]): readonly string[] {
  return collectRepeated(readPrefix(text), before);
}

function collectRights(text: string, before: readonly Right[] = []): readonly Right[] {
  const right = RIGHTS.find((each) => each === text);
  if (right === undefined) throw new InvalidArgumentError("Use read, write or readwrite.");
  return [...before, right];
}

function collectNames(text: string, before?: readonly string[]): readonly string[] {
  return collectRepeated(readName(text), before);
}

/**
 * Warns about values with commas. Keys may contain commas, so values are never split into lists.
 */
function commaWarnings(flag: string, values: readonly string[] = []): string[] {
  return values
    .filter((value) => value.includes(","))
    .map(
      (value) => `${flag} ${value} is one value with a comma in it; for several, repeat ${flag}`,
    );
}

function printUser({ output }: Session, user: User): void {
  const { name, roles } = user;
  const text =
    roles.length === 0
      ? "no role, and therefore no access: add one with quorate user grant"
      : `the role${roles.length > 1 ? "s" : ""} ${roles.join(", ")}`;
  output.print(`${name} has ${text}`, { ...user });
}

function printRole({ output }: Session, role: Role): void {
  const rights = describeRights(role);
  output.print(`${role.name}: ${rights}`, { ...role }, [role.name, rights]);
}
