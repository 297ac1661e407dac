/** Reads the credentials of a command from its flags and environment variables. */
import { Option } from "commander";
import type { Identity } from "../../client/transport/endpoint.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { Passwords } from "./input.ts";
import { hideSecrets } from "./secrets.ts";

export interface CredentialFlags {
  readonly user?: string;
}

/** Tokens have no flag, because arguments are visible in the process list. */
export const TOKEN = "QUORATE_TOKEN";
export const USER = "QUORATE_USER";

export function userOption(): Option {
  const about = `the user; prompts for an omitted password. To use a token, set ${TOKEN}`;
  return new Option("-u, --user <name[:password]>", about).env(USER);
}

export async function resolveCredentials(
  { user }: CredentialFlags,
  passwords: Passwords,
): Promise<Identity> {
  const token = process.env[TOKEN]?.trim();
  if (user === undefined || user === "") return token ? { token } : {};
  if (token && user === process.env[USER]) {
    throw new CommandError(`${USER} and ${TOKEN} are both set: unset one of them`, EXIT.usage);
  }
  return resolveUserAndPassword(user, passwords);
}

/** Parses `name[:password]`, and prompts for the password if it is omitted. */
export async function resolveUserAndPassword(
  user: string,
  passwords: Passwords,
): Promise<{ readonly user: string; readonly password: string }> {
  const colon = user.indexOf(":");
  if (colon !== -1) return { user: user.slice(0, colon), password: user.slice(colon + 1) };
  return { user, password: await passwords.read(hideSecrets(`the password of ${user}`)) };
}

/** Returns the variables that pass the credentials to a child process. A token is inherited. */
export function credentialEnvironment({ user }: CredentialFlags): Readonly<Record<string, string>> {
  return user?.includes(":") ? { [USER]: user, [TOKEN]: "" } : {};
}
