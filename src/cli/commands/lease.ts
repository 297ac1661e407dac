/** `quorate lease …`: grants, lists, renews and revokes leases. */
import type { Command } from "commander";
import type { LeaseState } from "../../client/index.ts";
import { interruptible } from "../exit.ts";
import { readLeaseId, readTtl, formatExactDuration } from "../arguments/argument-parsers.ts";
import { addSubcommand, type Session, sessionAction, warnIfEmpty } from "../session.ts";
import { formatTimeLeft } from "../output/units.ts";
import { oneLine } from "../../lib/text.ts";

/** Adds `lease` and its subcommands. */
export function addLeaseCommands(program: Command): void {
  const lease = program
    .command("lease")
    .description("Manage leases. Keys attached to a lease are deleted when it expires.")
    .addHelpText(
      "after",
      `
Examples:
  quorate lease grant 30s
  quorate put members/ann here --lease 7
  quorate lease keep-alive 7`,
    );
  addSubcommand(lease, "grant", ["Grant a new lease.", "grant 30s"])
    .argument("<ttl>", "time to live, such as 30s", readTtl)
    .action(sessionAction("write", grant));
  addSubcommand(lease, "list", ["List all leases. Those created by put --ttl come last.", "list"])
    .alias("ls")
    .action(sessionAction("read", list));
  for (const [name, about, purpose, work] of [
    ["renew", "Restart the time to live of a lease.", "write", renew],
    ["revoke", "Revoke a lease and delete its keys.", "write", revoke],
    ["get", "Show a lease and its keys.", "read", show],
    ["keep-alive", "Renew a lease until Ctrl-C.", "read", keepAlive],
  ] as const) {
    addSubcommand(lease, name, [about, `${name} 7`])
      .argument("<id>", "the lease ID", readLeaseId)
      .action(sessionAction(purpose, work));
  }
}

/** Grants a lease and prints its ID. */
async function grant({ client, output }: Session, ttlMs: number): Promise<void> {
  const lease = await client.leases.grant(ttlMs);
  const message = `lease ${lease.id} is granted: it expires in ${formatExactDuration(lease.ttlMs)}`;
  output.print(message, { id: lease.id, ttl_ms: lease.ttlMs }, [lease.id]);
}

/** Streams one line per lease instead of a table, as there may be very many. */
async function list({ client, output }: Session): Promise<void> {
  for await (const state of client.leases.list()) {
    const left = `${formatTimeLeft(state.leftMs)} (TTL ${formatExactDuration(state.ttlMs)})`;
    output.print(`lease ${state.id} expires in ${left}`, dataOf(state));
  }
  warnIfEmpty(output, "there are no leases");
}

async function renew({ client, output }: Session, id: number | string): Promise<void> {
  const lease = await client.leases.find(id);
  const state = await lease.renew();
  output.print(
    `lease ${id} is renewed: it expires in ${formatTimeLeft(state.leftMs)}`,
    dataOf(state),
  );
}

async function revoke({ client, output }: Session, id: number | string): Promise<void> {
  const lease = await client.leases.find(id);
  const { deleted, revision } = await lease.revoke();
  output.print(`lease ${id} is revoked; keys deleted: ${deleted}`, { id, deleted, revision });
}

/** Prints the remaining TTL and the keys of a lease. A key that is not UTF-8 is in base64. */
async function show({ client, output }: Session, id: number | string): Promise<void> {
  const lease = await client.leases.find(id);
  const { keys, ...state } = await lease.get();
  const left = formatTimeLeft(state.leftMs);
  const summary = `lease ${id} expires in ${left} (TTL ${formatExactDuration(state.ttlMs)})`;
  const lines = [summary, ...keys.map((key) => `  ${oneLine(key)}`)];
  output.print(lines.join("\n"), { ...dataOf(state), keys });
}

/** Renews a lease until a signal arrives, and then rejects with Interrupted. */
async function keepAlive({ client, output }: Session, id: number | string): Promise<void> {
  return interruptible(async (signal) => {
    const lease = await client.leases.find(id, { signal });
    output.print(`lease ${id} is kept alive until Ctrl-C`, { id, ttl_ms: lease.ttlMs });
    await lease.keepAlive(signal);
    signal.throwIfAborted();
  });
}

function dataOf({ id, ttlMs, leftMs }: LeaseState) {
  return { id, ttl_ms: ttlMs, left_ms: leftMs };
}
