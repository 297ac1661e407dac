/** `quorate token …`: API tokens for programs. */
import { type Command, Option } from "commander";
import type { Token } from "../client/index.ts";
import { readName, readTtl, timeText } from "./readers.ts";
import { addSubcommand, type CommonOptions, type Session, withSession } from "./session.ts";

interface TokenFlags extends CommonOptions {
  readonly for?: string;
  readonly purpose?: string;
  readonly ttl?: number;
}

export function addTokenCommands(program: Command): void {
  const tokens = program.command("token").description("Create, list and revoke API tokens.");
  const about = "Create a token. It is shown only once.";
  addSubcommand(tokens, "create", [about, "create --for ci --purpose deploy"])
    .option("--for <user>", "the owner of the token (default: the current user)", readName)
    .option("--purpose <text>", "a description, shown by token list")
    .option("--ttl <time>", "time to live (default: 90d)", readTtl)
    .addOption(new Option("--raw", "print only the token").implies({ output: "raw" }))
    .action(({ for: user, purpose, ttl: ttlMs, ...flags }: TokenFlags) => {
      return withSession(flags, "write", async ({ client, output }) => {
        const { token, ...made } = await client.users.createToken({ user, purpose, ttlMs });
        output.say(token, { token, ...dataOf(made) }, [token]);
      });
    });
  addSubcommand(tokens, "list", ["List your tokens, or all tokens for root.", "list"]).action(
    (flags: CommonOptions) => withSession(flags, "read", list),
  );
  addSubcommand(tokens, "revoke <id>", ["Revoke a token.", "revoke 3q2-7wAAbcde"]).action(
    (id: string, flags: CommonOptions) => {
      return withSession(flags, "write", async ({ client, output }) => {
        await client.users.revokeToken(readName(id));
        output.say(`${id} is revoked`, { id });
      });
    },
  );
}

async function list({ client, output }: Session): Promise<void> {
  const lines = (await client.users.tokens()).map((token) => {
    const { id, user, purpose, expiresInMs } = token;
    const ttl = timeText(Math.ceil(expiresInMs / 60_000) * 60_000);
    return { row: { id, user, purpose, ttl }, data: dataOf(token) };
  });
  output.lines(lines);
}

function dataOf({ id, user, purpose, expiresInMs }: Token) {
  return { id, user, purpose, expires_in_ms: expiresInMs };
}
