/** `quorate token …`: API tokens for programs. */
import type { Command } from "commander";
import type { Token } from "../../client/index.ts";
import { readName, readTtl } from "../arguments/argument-parsers.ts";
import { withRawOption } from "../arguments/global-options.ts";
import {
  addSubcommand,
  type CommonOptions,
  sessionAction,
  type Session,
  warnIfEmpty,
} from "../session.ts";
import { formatTimeLeft } from "../output/units.ts";

interface TokenFlags extends CommonOptions {
  readonly for?: string;
  readonly purpose?: string;
  readonly ttl?: number;
}

export function addTokenCommands(program: Command): void {
  const tokens = program.command("token").description("Create, list and revoke API tokens.");
  const about = "Create a token. It is shown only once.";
  const createCommand = addSubcommand(tokens, "create", [about, "create --for ci --purpose deploy"])
    .option("--for <user>", "the owner of the token (default: the current user)", readName)
    .option("--purpose <text>", "a description, shown by token list")
    .option("--ttl <time>", "time to live (default: 90d)", readTtl);
  withRawOption(createCommand, "print only the token").action(sessionAction("write", create));
  const lists = "List your tokens, or all tokens for root.";
  addSubcommand(tokens, "list", [lists, "list"]).action(sessionAction("read", list));
  addSubcommand(tokens, "revoke <id>", ["Revoke a token.", "revoke 3q2-7wAAbcde"]).action(
    sessionAction("write", async ({ client, output }, id: string) => {
      await client.users.revokeToken(readName(id));
      output.print(`${id} is revoked`, { id });
    }),
  );
}

async function create({ client, output }: Session, flags: TokenFlags): Promise<void> {
  const { for: user, purpose, ttl: ttlMs } = flags;
  const { token, ...made } = await client.users.createToken({ user, purpose, ttlMs });
  output.print(token, { token, ...dataOf(made) }, [token]);
}

async function list({ client, output }: Session): Promise<void> {
  const lines = (await client.users.tokens()).map((token) => {
    const { id, user, purpose, expiresInMs } = token;
    const ttl = formatTimeLeft(Math.ceil(expiresInMs / 60_000) * 60_000);
    return { row: { id, user, purpose, ttl }, data: dataOf(token) };
  });
  await output.lines(lines);
  warnIfEmpty(output, "there are no tokens");
}

function dataOf({ id, user, purpose, expiresInMs }: Token) {
  return { id, user, purpose, expires_in_ms: expiresInMs };
}
