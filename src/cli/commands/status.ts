/** `quorate status`: shows the status of each endpoint. */
import type { Command } from "commander";
import type { EndpointStatus, NodeStatus } from "../../client/index.ts";
import { CommandError, EXIT } from "../exit.ts";
import { noLeaderError } from "../no-leader.ts";
import type { Row } from "../output.ts";
import { sessionAction, type Session, messageWithHint, withCommonOptions } from "../session.ts";
import { formatLocalTime } from "../times.ts";
import { formatTimeLeft } from "../units.ts";

export function addStatusCommand(program: Command): void {
  const command = program.command("status").description("Show the status of each endpoint.");
  withCommonOptions(command)
    .addHelpText(
      "after",
      `
Examples:
  quorate status
  quorate status --endpoints http://127.0.0.1:4001,http://127.0.0.1:4002

Exit codes: 0 all endpoints respond; 6 some do not; 3 none does; 2 usage error.`,
    )
    .action(sessionAction("read", status));
}

/** Prints a row for each endpoint. Returns a nonzero exit code if any does not respond. */
async function status({ client, caller, output, warn }: Session): Promise<number> {
  const all = await client.status();
  const refusals = all.flatMap(({ error }) => (error !== null && error.status > 0 ? [error] : []));
  // If every node rejected the request, as for a wrong password, reports that error only once.
  if (refusals[0] !== undefined && refusals.length === all.length) throw refusals[0];
  output.table(all.map(rowOf));
  for (const { endpoint, status: found, error } of all) {
    const noLeader = found?.leader === null ? await noLeaderError(caller, { endpoint }) : null;
    if (noLeader !== null) warn(`${endpoint}: ${noLeader.message}`);
    // A connection error names its endpoint already.
    if (error !== null) warn(`${error.status > 0 ? `${endpoint}: ` : ""}${messageWithHint(error)}`);
  }
  const failedCount = all.filter(({ error }) => error !== null).length;
  if (failedCount === 0) return EXIT.done;
  if (failedCount < all.length) return EXIT.partly;
  throw new CommandError("no endpoint returned its status", EXIT.failed);
}

function rowOf({ endpoint, status: found }: EndpointStatus): Row {
  return {
    endpoint,
    name: found?.name ?? null,
    role: found === null ? null : roleOf(found),
    leader: found?.leader ?? null,
    term: found?.term ?? null,
    committed: found?.log.committed ?? null,
    applied: found?.log.applied ?? null,
    revision: found?.revision ?? null,
    keys: found?.keys ?? null,
    // A node of 0.1.0 may not report its space.
    space: found?.space ? spaceOf(found.space) : null,
    history_since: found?.historySince ? formatLocalTime(Date.parse(found.historySince)) : null,
    ...(found?.backups && { restorable: restorableOf(found.backups.restorableAgeMs) }),
    ...(found?.alarms?.length && { alarms: found.alarms.join(",") }),
  };
}

/** How old the newest state is that the backup location can restore. */
function restorableOf(ageMs: number | null): string {
  if (ageMs === null) return "nothing";
  return ageMs === 0 ? "up to date" : `${formatTimeLeft(ageMs)} ago`;
}

/** The used part of the quota. */
function spaceOf({ used, quota, diskLow }: NodeStatus["space"]): string | null {
  if (diskLow) return "disk low";
  return quota === null ? null : `${Math.floor((100 * used) / quota)}%`;
}

/** A removed or quarantined state is shown instead of the Raft role. */
function roleOf({ role, removed, quarantined }: NodeStatus): string {
  if (removed) return "removed";
  return quarantined ? "quarantined" : role;
}
