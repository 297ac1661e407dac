/** `quorate auth …`, `user …`, `role …` and `token …`: who may do what. */
import { type Command, InvalidArgumentError } from "commander";
import type { Permission, Role, Token } from "../client/index.ts";
import { CommandError, EXIT } from "./exit.ts";
import type { Line } from "./output.ts";
import { readName, readTtl, timeText } from "./readers.ts";
import { type CommonOptions, type Session, withExamples, withSession } from "./session.ts";

interface UserFlags extends CommonOptions {
  readonly password?: true;
  readonly role?: readonly string[];
}

interface RoleFlags extends CommonOptions {
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly readWrite?: readonly string[];
  readonly operator?: true;
}

interface TokenFlags extends CommonOptions {
  readonly for?: string;
  readonly purpose?: string;
  readonly ttl?: number;
  readonly raw?: true;
}

/** Adds the commands. */
export function addUserCommands(program: Command): void {
  const group = (name: string, about: string) => program.command(name).description(about);
  addAuth(group("auth", "Enable or disable authentication, and show who you are."));
  addUsers(group("user", "Make, change and show users. Passwords are asked for."));
  addRoles(group("role", "Say what users may do: the rights of a role are theirs."));
  addTokens(group("token", "Make and revoke tokens, by which programs are users."));
}

/** A command with the options that all have, and an example. */
function add(
  parent: Command,
  usage: string,
  [about, example]: readonly [about: string, example: string],
): Command {
  const command = parent.command(usage).description(about);
  return withExamples(command, `quorate ${parent.name()} ${example}`);
}

function addAuth(auth: Command): void {
  const about = "From now on, every request needs a user. Makes root, and asks for its password.";
  add(auth, "enable", [about, "enable"]).action((flags: CommonOptions) => {
    return withSession(flags, "write", async ({ client, output, passwords }) => {
      await client.users.enable(await passwords.readNew("a new password for root"));
      const next = "make others with quorate role set and quorate user set";
      output.say(`every request needs a user now; root may do everything: ${next}`, {
        enabled: true,
      });
    });
  });
  add(auth, "disable", ["Let everybody do everything again.", "disable"]).action(
    (flags: CommonOptions) => {
      return withSession(flags, "write", async ({ client, output }) => {
        await client.users.disable();
        output.say("everybody may do everything now", { enabled: false });
      });
    },
  );
  add(auth, "status", ["Show whether users are needed, and who you are.", "status"]).action(
    (flags: CommonOptions) => {
      return withSession(flags, "read", async ({ client, output }) => {
        const { enabled, user } = await client.users.status();
        const needed = enabled ? "every request needs a user" : "everybody may do everything";
        output.say(user === null ? needed : `${needed}; you are ${user}`, { enabled, user });
      });
    },
  );
}

function addUsers(users: Command): void {
  add(users, "set <name>", ["Make a user, or change it.", "set ann --password --role app"])
    .option("--password", "ask for a new password")
    .option(
      "--role <name>",
      "a role of the user, instead of those before; may be repeated",
      several,
    )
    .action((name: string, { password, role: roles, ...flags }: UserFlags) => {
      return withSession(flags, "write", async ({ client, output, passwords, warn }) => {
        commaWarnings("--role", roles).forEach(warn);
        const given = password ? await passwords.readNew(`a new password for ${name}`) : undefined;
        const user = await client.users.put(readName(name), { password: given, roles });
        output.say(`${name} has ${wordsFor(user.roles, "role")}`, { ...user });
      });
    });
  addList(users, "Show all users.", async ({ client }) => {
    const all = await client.users.list();
    return all.map((user) => {
      return { row: { name: user.name, roles: user.roles.join(" ") }, data: { ...user } };
    });
  });
  addDelete(users, "user", ({ client }, name) => client.users.delete(name));
}

function addRoles(roles: Command): void {
  const rights = "all keys that begin with this; may be repeated";
  add(roles, "set <name>", ["Make a role, or replace its rights.", "set app --read-write app/"])
    .option("--read <prefix>", `its users may read ${rights}`, several)
    .option("--write <prefix>", `its users may write ${rights}`, several)
    .option("--read-write <prefix>", `its users may do both with ${rights}`, several)
    .option(
      "--operator",
      "its users may change members and leadership, compact, and save snapshots",
    )
    .action((name: string, { read, write, readWrite, operator, ...flags }: RoleFlags) => {
      if (!read && !write && !readWrite && !operator) {
        const text = "give it rights: --read, --write, --read-write or --operator";
        throw new CommandError(text, EXIT.usage);
      }
      return withSession(flags, "write", async ({ client, output, warn }) => {
        commaWarnings("--read", read).forEach(warn);
        commaWarnings("--write", write).forEach(warn);
        commaWarnings("--read-write", readWrite).forEach(warn);
        const given = { read, write, readwrite: readWrite };
        const permissions = Object.entries(given).flatMap(([right, prefixes = []]) => {
          return prefixes.map((prefix) => ({ right, prefix }) as Permission);
        });
        const wanted = { name: readName(name), permissions, operator: operator === true };
        const role = await client.users.putRole(wanted);
        output.say(`${name}: ${rightsOf(role)}`, { ...role });
      });
    });
  addList(roles, "Show all roles.", async ({ client }) => {
    const all = await client.users.roles();
    return all.map((role) => {
      return { row: { name: role.name, rights: rightsOf(role) }, data: { ...role } };
    });
  });
  addDelete(roles, "role", ({ client }, name) => client.users.deleteRole(name));
}

function addTokens(tokens: Command): void {
  add(tokens, "create", ["Make a token. It is shown once.", "create --for ci --purpose deploy"])
    .option("--for <user>", "whose token it is; you, unless it is given", readName)
    .option("--purpose <text>", "to know it by in the list")
    .option("--ttl <time>", "how long it lives (default: 90d)", readTtl)
    .option("--raw", "print only the token, also in a pipe")
    .action(({ for: user, purpose, ttl: ttlMs, raw, ...flags }: TokenFlags) => {
      return withSession(flags, "write", async ({ client, output }) => {
        const { token, ...made } = await client.users.createToken({ user, purpose, ttlMs });
        if (raw) output.raw(Buffer.from(`${token}\n`));
        else output.say(token, { token, ...dataOf(made) });
      });
    });
  addList(tokens, "Show your tokens; root sees all.", async ({ client }) => {
    const all = await client.users.tokens();
    return all.map((token) => {
      const { id, user, purpose, expiresInMs } = token;
      const ends = timeText(Math.ceil(expiresInMs / 60_000) * 60_000);
      return { row: { id, user, purpose, ends }, data: dataOf(token) };
    });
  });
  add(tokens, "revoke <id>", ["End a token at once.", "revoke 3q2-7wAAbcde"]).action(
    (id: string, flags: CommonOptions) => {
      return withSession(flags, "write", async ({ client, output }) => {
        await client.users.revokeToken(readName(id));
        output.say(`${id} is revoked`, { id });
      });
    },
  );
}

function dataOf({ id, user, purpose, expiresInMs }: Token) {
  return { id, user, purpose, expires_in_ms: expiresInMs };
}

function addList(
  parent: Command,
  about: string,
  read: (session: Session) => Promise<readonly Line[]>,
): void {
  add(parent, "list", [about, "list"]).action((flags: CommonOptions) => {
    return withSession(flags, "read", async (session) => session.output.lines(await read(session)));
  });
}

function addDelete(
  parent: Command,
  what: string,
  remove: (session: Session, name: string) => Promise<void>,
): void {
  add(parent, "delete <name>", [`Delete a ${what}.`, "delete ann"])
    .aliases(["rm", "del"])
    .action((name: string, flags: CommonOptions) => {
      return withSession(flags, "write", async (session) => {
        await remove(session, readName(name));
        session.output.say(`${name} is deleted`, { name });
      });
    });
}

function several(text: string, before: readonly string[] = []): readonly string[] {
  if (before.length >= 1_000) throw new InvalidArgumentError("There are at most 1,000.");
  return [...before, text];
}

/** Keys may contain commas, so these options are never split. A list may have been intended. */
function commaWarnings(flag: string, values: readonly string[] = []): string[] {
  return values
    .filter((value) => value.includes(","))
    .map(
      (value) => `${flag} ${value} is one value with a comma in it; for several, repeat ${flag}`,
    );
}

function wordsFor(names: readonly string[], what: string): string {
  if (names.length === 0) return `no ${what} yet, and so may do nothing: give it one by --${what}`;
  return `the ${what}${names.length > 1 ? "s" : ""} ${names.join(", ")}`;
}

function rightsOf({ permissions, operator }: Role): string {
  const rights = permissions.map(({ right, ...range }) => {
    if ("prefix" in range) return `${right} ${range.prefix}*`;
    if ("key" in range) return `${right} ${range.key}`;
    return `${right} ${range.start} to ${range.end ?? "the last key"}`;
  });
  const all = operator ? [...rights, "operate the cluster"] : rights;
  return all.length === 0 ? "no rights" : all.join(", ");
}
