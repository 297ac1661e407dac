/** `quorate auth …`: enables and disables authentication. */
import type { Command } from "commander";
import {
  addSubcommand,
  type CommonOptions,
  sessionAction,
  type Session,
  withSession,
} from "../session.ts";

export function addAuthCommands(program: Command): void {
  const auth = program.command("auth").description("Enable, disable and check authentication.");
  const about = "Require a user for every request. Creates root, and prompts for its password.";
  addSubcommand(auth, "enable", [about, "enable"]).action((flags: CommonOptions) =>
    withSession({ ...flags, sendsPassword: true }, "write", enable),
  );
  const allows = "Allow all requests without a user.";
  addSubcommand(auth, "disable", [allows, "disable"]).action(sessionAction("write", disable));
  const shows = "Show whether authentication is enabled, and the current user.";
  addSubcommand(auth, "status", [shows, "status"]).action(sessionAction("read", status));
}

async function enable({ client, output, passwords }: Session): Promise<void> {
  await client.users.enable(await passwords.readNew("a new password for root"));
  const next = "add users with quorate role set and quorate user set";
  output.print(`authentication is enabled, and root has full access: ${next}`, { enabled: true });
}

async function disable({ client, output }: Session): Promise<void> {
  await client.users.disable();
  output.print("authentication is disabled", { enabled: false });
}

async function status({ client, output }: Session): Promise<void> {
  const { enabled, user } = await client.users.status();
  const state = `authentication is ${enabled ? "enabled" : "disabled"}`;
  output.print(user === null ? state : `${state}; you are ${user}`, { enabled, user });
}
