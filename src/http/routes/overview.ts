/** `/v1/overview`: the state of all nodes, for the console and `quorate top`. */
import { z } from "zod";
import { ServiceError } from "../../net/request/errors.ts";
import type { Gate } from "../../service/gate.ts";
import type { Overview, MemberOverview } from "../../service/statistics/overview.ts";
import { COMMON_ERRORS, AUTH_ERRORS, component, json } from "../openapi/common.ts";
import { historySince } from "../openapi/responses.ts";
import { serializeTime } from "./history.ts";
import { jsonResponse } from "../responses.ts";
import { type NodeRoute, nodeRoute } from "../route.ts";
import type { NodeInfo } from "./status.ts";

const count = z.int().nonnegative();
const rate = z.number().nonnegative();
const ms = z.number().nonnegative().nullable();

/** Measured over the last few seconds. */
const rates = { writes_per_s: rate, reads_per_s: rate, events_per_s: rate, p99_ms: ms };
/** Rates are null if the member did not respond. */
const unknownRates = {
  writes_per_s: rate.nullable(),
  reads_per_s: rate.nullable(),
  events_per_s: rate.nullable(),
  p99_ms: ms,
};

const member = z.strictObject({
  name: z.string(),
  role: z.enum(["leader", "follower", "candidate", "learner"]).nullable(),
  votes: z.boolean(),
  reachable: z.boolean().describe("whether the responding node can reach it"),
  heard_ms: ms.describe("the time since its last contact with the leader"),
  lag: count.nullable().describe("how many entries it is behind the leader"),
  round_trip_ms: ms.describe("its round-trip time from this node"),
  fsync_ms: ms.describe("the 99th percentile of its disk sync latency"),
  loop_delay_ms: ms.describe("the 99th percentile of its event-loop delay"),
  memory_bytes: count.nullable(),
  disk_bytes: count.nullable().describe("the size of its log and newest snapshot"),
  version: z.string().nullable(),
  client_url: z.string().nullable(),
  ...unknownRates,
});

const overview = component("Overview", "The cluster, as seen by this node. Null means unknown.", {
  answered_by: z.string(),
  time: z.iso.datetime(),
  auth_revision: count.describe("increases when users, roles or authentication change"),
  health: z.strictObject({
    state: z.enum(["healthy", "degraded", "no_majority"]),
    text: z.string().describe("a human-readable summary"),
    may_fail: count.describe("how many more voters may fail"),
  }),
  cluster: z.strictObject({
    id: z.string().nullable(),
    term: count,
    leader: z.string().nullable(),
    leader_for_ms: ms,
    changing: z.boolean().describe("a membership change is in progress"),
  }),
  rates: z.strictObject(rates).describe("the total of all nodes, over the last few seconds"),
  members: z.array(member),
  store: z.strictObject({
    revision: count,
    keys: count,
    key_bytes: count,
    history_bytes: count,
    history_since: historySince,
    leases: count,
    watchers: count.describe("the total of all nodes"),
    last_backup: z.iso.datetime().nullable(),
  }),
  events: z
    .array(
      z.strictObject({
        id: z.string(),
        time: z.iso.datetime(),
        node: z.string(),
        text: z.string(),
      }),
    )
    .describe("recent events, newest first, with unique ids"),
});

export function overviewRoute(gate: Gate, about: NodeInfo): NodeRoute {
  return nodeRoute("/v1/overview", "Get an overview of all nodes", {
    description:
      "Responds within a second, even without a quorum. Clients may poll once a second: they " +
      "share one set of responses from the other nodes.",
    successes: { 200: json(overview) },
    errors: [...COMMON_ERRORS, ...AUTH_ERRORS, "NOT_READY", "MEMBER_REMOVED"],
    handle: async () => {
      // Without the service, the request was not authenticated.
      const { service } = gate;
      if (service === null) throw gate.notStarted();
      const found = await about.overview();
      // The members refuse a removed node, to which they would all seem to be down.
      if (gate.removed !== null) throw new ServiceError("MEMBER_REMOVED", gate.removed);
      if (found === null) throw gate.notStarted();
      const authRevision = service.users.status.revision;
      return jsonResponse(serializeOverview(found, about.cluster(), authRevision));
    },
  });
}

function serializeOverview(
  found: Overview,
  clusterId: string | null,
  authRevision: number,
): z.input<typeof overview> {
  const { health, store } = found;
  const reports = found.members.flatMap(({ report }) => report ?? []);
  const sum = (values: readonly number[]) => rounded(values.reduce((a, b) => a + b, 0));
  const backups = reports.flatMap(({ lastBackup }) => lastBackup ?? []);
  return {
    answered_by: found.answeredBy,
    time: new Date().toISOString(),
    auth_revision: authRevision,
    health: { state: health.state, text: health.text, may_fail: health.mayFail },
    cluster: {
      id: clusterId,
      term: found.term,
      leader: found.leader,
      leader_for_ms: rounded(found.leaderForMs),
      changing: found.isChanging,
    },
    rates: {
      writes_per_s: sum(reports.map(({ writesPerS }) => writesPerS)),
      reads_per_s: sum(reports.map(({ readsPerS }) => readsPerS)),
      events_per_s: sum(reports.map(({ eventsPerS }) => eventsPerS)),
      p99_ms: slowest(reports.map(({ p99Ms }) => p99Ms)),
    },
    members: found.members.map(serializeMember),
    store: {
      revision: store.revision,
      keys: store.keys,
      key_bytes: store.keyBytes,
      history_bytes: store.historyBytes,
      history_since: serializeTime(store.historySince),
      leases: store.leases,
      watchers: sum(reports.map(({ watchers }) => watchers)),
      last_backup: backups.toSorted().at(-1) ?? null,
    },
    events: found.events.map(({ id, time, node, text }) => ({ id, time, node, text })),
  };
}

function serializeMember({ report, ...found }: MemberOverview): z.input<typeof member> {
  return {
    name: found.name,
    role: report?.role ?? null,
    votes: found.votes,
    reachable: found.isReachable,
    heard_ms: rounded(found.heardMs),
    lag: found.lag,
    round_trip_ms: rounded(found.roundTripMs),
    fsync_ms: rounded(report?.fsyncMs),
    loop_delay_ms: rounded(report?.loopDelayMs),
    memory_bytes: report?.memoryBytes ?? null,
    disk_bytes: report?.diskBytes ?? null,
    version: report?.version ?? null,
    client_url: found.clientUrl,
    writes_per_s: rounded(report?.writesPerS),
    reads_per_s: rounded(report?.readsPerS),
    events_per_s: rounded(report?.eventsPerS),
    p99_ms: rounded(report?.p99Ms),
  };
}

function slowest(times: readonly (number | null)[]): number | null {
  const known = times.filter((time) => time !== null);
  return known.length === 0 ? null : rounded(Math.max(...known));
}

/** Rounds to two decimals, to keep the response short. */
function rounded(value: number): number;
function rounded(value: number | null | undefined): number | null;
function rounded(value: number | null | undefined): number | null {
  return value === null || value === undefined ? null : Math.round(100 * value) / 100;
}
