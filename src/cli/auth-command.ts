/** `quorate auth …`: enables and disables authentication. */
import type { Command } from "commander";
import { addSubcommand, type CommonOptions, withSession } from "./session.ts";

export function addAuthCommands(program: Command): void {
  const auth = program.command("auth").description("Enable, disable and check authentication.");
  const about = "Require a user for every request. Creates root, and prompts for its password.";
  addSubcommand(auth, "enable", [about, "enable"]).action((flags: CommonOptions) => {
    return withSession(flags, "write", async ({ client, output, passwords }) => {
      await client.users.enable(await passwords.readNew("a new password for root"));
      const next = "add users with quorate role set and quorate user set";
      output.say(`authentication is enabled, and root has full access: ${next}`, { enabled: true });
    });
  });
  addSubcommand(auth, "disable", ["Allow all requests without a user.", "disable"]).action(
    (flags: CommonOptions) => {
      return withSession(flags, "write", async ({ client, output }) => {
        await client.users.disable();
        output.say("authentication is disabled", { enabled: false });
      });
    },
  );
  const shows = "Show whether authentication is enabled, and the current user.";
  addSubcommand(auth, "status", [shows, "status"]).action((flags: CommonOptions) => {
    return withSession(flags, "read", async ({ client, output }) => {
      const { enabled, user } = await client.users.status();
      const state = `authentication is ${enabled ? "enabled" : "disabled"}`;
      output.say(user === null ? state : `${state}; you are ${user}`, { enabled, user });
    });
  });
}
