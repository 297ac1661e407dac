/** `quorate status`: shows the status of each endpoint. */
import type { Command } from "commander";
import type { Caller } from "../../client/transport/caller.ts";
import { QuorateError } from "../../client/error.ts";
import type { EndpointStatus, NodeStatus } from "../../client/index.ts";
import { CommandError, EXIT } from "../exit.ts";
import { noLeaderError } from "../no-leader.ts";
import type { Row } from "../output/output.ts";
import { sessionAction, type Session, messageWithHint, withCommonOptions } from "../session.ts";
import { formatLocalTime } from "../arguments/times.ts";
import { formatTimeLeft } from "../output/units.ts";

export function addStatusCommand(program: Command): void {
  const command = program.command("status").description("Show the status of each endpoint.");
  withCommonOptions(command)
    .addHelpText(
      "after",
      `
Examples:
  quorate status
  quorate status --endpoints http://127.0.0.1:4001,http://127.0.0.1:4002

Exit codes: 0 all endpoints respond; 6 some do not; 3 none does, or they belong to different
clusters; 2 usage error.`,
    )
    .action(sessionAction("read", status));
}

/** Prints a row for each endpoint. Fails unless all respond, and are one cluster. */
async function status({ client, caller, output, warn }: Session): Promise<number> {
  const all = await client.status();
  const refusals = all.flatMap(({ error }) => (error !== null && error.status > 0 ? [error] : []));
  // If every node rejected the request, as for a wrong password, reports that error only once.
  if (refusals[0] !== undefined && refusals.length === all.length) throw refusals[0];
  await output.table(all.map(rowOf));
  for (const { endpoint, status: found, error } of all) {
    const noLeader = found?.leader === null ? await noLeaderError(caller, { endpoint }) : null;
    if (noLeader !== null) warn(`${endpoint}: ${noLeader.message}`);
    // A connection error names its endpoint already.
    if (error !== null) warn(`${error.status > 0 ? `${endpoint}: ` : ""}${messageWithHint(error)}`);
  }
  const responding = all.filter(({ error }) => error === null).map(({ endpoint }) => endpoint);
  if (responding.length > 1) await requireOneCluster(caller, responding);
  if (responding.length === all.length) return EXIT.done;
  if (responding.length > 0) return EXIT.partly;
  throw new CommandError("no endpoint returned its status", EXIT.failed);
}

/** Throws CommandError if the endpoints report different cluster ids. */
async function requireOneCluster(caller: Caller, endpoints: readonly string[]): Promise<void> {
  const ids = await Promise.all(endpoints.map((endpoint) => clusterIdAt(caller, endpoint)));
  const clusters = Map.groupBy(endpoints, (_, at) => ids[at]);
  clusters.delete(null);
  if (clusters.size <= 1) return;
  const groups = Array.from(clusters, ([id, members]) => `${id} (${members.join(", ")})`);
  throw new CommandError(
    `the endpoints belong to different clusters, which share no keys or locks: ` +
      `${groups.join(" and ")}. A node that first starts without --initial-cluster or --join ` +
      "founds its own cluster, and so does a restore. List only the endpoints of one cluster",
    EXIT.failed,
  );
}

/** Returns null if the node does not know its cluster yet, or does not tell. */
async function clusterIdAt(caller: Caller, endpoint: string): Promise<string | null> {
  const request = { method: "GET", path: "/v1/cluster" } as const;
  try {
    const found = await caller.callOne<{ cluster_id: string | null }>(endpoint, request, {});
    return found.cluster_id;
  } catch (error) {
    if (error instanceof QuorateError) return null;
    throw error;
  }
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
    space: found === null ? null : spaceOf(found.space),
    history_since: found?.historySince ? formatLocalTime(Date.parse(found.historySince)) : null,
    ...(found?.backups && { restorable: restorableOf(found.backups.restorableAgeMs) }),
    ...(found?.alarms.length && { alarms: found.alarms.join(",") }),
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
