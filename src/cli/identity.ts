/** Who the user of a command is, where a cluster has users. */
import { Option } from "commander";
import type { ClientOptions } from "../client/index.ts";
import { CommandError, EXIT } from "./exit.ts";
import type { Passwords } from "./input.ts";

export interface IdentityFlags {
  readonly user?: string;
}

/** There is no flag for a token: others could see it in the list of processes. */
const TOKEN = "QUORATE_TOKEN";
const USER = "QUORATE_USER";

export function userOption(): Option {
  const about = `the user; prompts for an omitted password. To use a token, set ${TOKEN}`;
  return new Option("-u, --user <name[:password]>", about).env(USER);
}

export async function identityOf(
  { user }: IdentityFlags,
  passwords: Passwords,
): Promise<Pick<ClientOptions, "user" | "password" | "token">> {
  const token = process.env[TOKEN]?.trim();
  if (user === undefined || user === "") return token ? { token } : {};
  if (token && user === process.env[USER]) {
    throw new CommandError(`${USER} and ${TOKEN} are both set: unset one of them`, EXIT.usage);
  }
  return accountOf(user, passwords);
}

/** Reads `name[:password]`, and asks for a password that is left out. */
export async function accountOf(
  user: string,
  passwords: Passwords,
): Promise<{ readonly user: string; readonly password: string }> {
  const colon = user.indexOf(":");
  if (colon !== -1) return { user: user.slice(0, colon), password: user.slice(colon + 1) };
  return { user, password: await passwords.read(`the password of ${user}`) };
}

/** The same for a program that the command runs. It has the token of the environment anyway. */
export function identityEnvironment({ user }: IdentityFlags): Readonly<Record<string, string>> {
  return user?.includes(":") ? { [USER]: user, [TOKEN]: "" } : {};
}
