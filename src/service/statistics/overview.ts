/**
 * The status of all nodes, combined from this node's view and the other nodes' reports. Reports are
 * fetched only on demand.
 */
import type { Clock } from "../../lib/clock.ts";
import { memoizeFor } from "../../lib/memoize.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { majority } from "../../core/raft/quorum.ts";
import type { Configuration, NodeId } from "../../core/raft/types.ts";
import type { NodeEvent, NodeReport } from "../../net/peer/wire/report-codec.ts";
import type { MemberReports } from "../reports/member-reports.ts";
import type { ReportedService, SelfReport, StoreTotals } from "../reports/self-report.ts";

/** `no_majority`: writes cannot commit. `degraded`: `text` describes the problems. */
export interface Health {
  readonly state: "healthy" | "degraded" | "no_majority";
  readonly text: string;
  /** How many more voters may fail. */
  readonly mayFail: number;
}

export interface MemberOverview {
  readonly name: NodeId;
  readonly votes: boolean;
  readonly isReachable: boolean;
  /** Time since its last contact with the leader, or else with this node; null if none yet. */
  readonly heardMs: number | null;
  /** How many entries the member is behind the leader. Null unless a leader has reported it. */
  readonly lag: number | null;
  /** The duration of the report call; null for this node, or if the call failed. */
  readonly roundTripMs: number | null;
  readonly clientUrl: string | null;
  /** Null if the member is unreachable. */
  readonly report: NodeReport | null;
}

export interface Overview {
  readonly answeredBy: NodeId;
  readonly health: Health;
  readonly term: number;
  readonly leader: NodeId | null;
  readonly leaderForMs: number | null;
  readonly isChanging: boolean;
  readonly members: readonly MemberOverview[];
  readonly store: StoreTotals;
  /** The events of all nodes, newest first. */
  readonly events: readonly (NodeEvent & { readonly node: NodeId })[];
}

export interface OverviewDeps {
  readonly service: ReportedService;
  readonly self: SelfReport;
  readonly reports: Pick<MemberReports, "fetch" | "reportOf">;
  readonly clock: Clock;
  readonly timeouts: Pick<Timeouts, "peerMs">;
}

/**
 * How long an overview is cached. Slightly under a second, so that a client that polls every second
 * always gets fresh data.
 */
const CACHE_MS = 900;
const EVENTS_MAX = 50;

type ReportResult = Pick<MemberOverview, "name" | "isReachable" | "roundTripMs" | "report">;

export class OverviewCollector {
  readonly #deps: OverviewDeps;

  /** Resolves within a second, even if other nodes do not respond. */
  readonly read: () => Promise<Overview>;

  constructor(deps: OverviewDeps) {
    this.#deps = deps;
    this.read = memoizeFor(CACHE_MS, deps.clock, () => this.#build());
  }

  async #build(): Promise<Overview> {
    const { service } = this.#deps;
    const { members } = service.members.view();
    const results = await Promise.all(members.map(({ name }) => this.#fetchReport(name)));
    const view = service.members.view();
    const { id, configuration } = service.raftStatus();
    const leading = findLeader(results);
    const leader = leading?.name ?? view.leader;
    const known = new Map(leading?.report?.followers.map((one) => [one.name, one]));
    return {
      answeredBy: id,
      health: healthOf(configuration, { results, leader }),
      term: Math.max(view.term, ...results.map(({ report }) => report?.term ?? 0)),
      leader,
      leaderForMs: leading?.report?.leadsForMs ?? null,
      isChanging: view.changing,
      members: members.map(({ name, clientUrl }, at) => {
        const { isReachable = false, roundTripMs = null, report = null } = results[at] ?? {};
        const { lag = null, heardMs = this.#silentMs(name) } = known.get(name) ?? {};
        return {
          name,
          votes: votes(configuration, name),
          isReachable,
          heardMs,
          lag: name === leading?.name ? 0 : lag,
          roundTripMs,
          clientUrl: report?.clientUrl ?? clientUrl,
          report,
        };
      }),
      store: service.storeStatus(),
      events: eventsOf(results),
    };
  }

  async #fetchReport(name: NodeId): Promise<ReportResult> {
    const { service, self, reports, clock } = this.#deps;
    if (name === service.raftStatus().id) {
      return { name, isReachable: true, roundTripMs: null, report: self.build() };
    }
    const startedAt = clock.now();
    // Half the usual timeout, so that an unreachable member does not delay a one-second refresh.
    const timeoutMs = Math.ceil(this.#deps.timeouts.peerMs / 2);
    const report = await reports.fetch(name, timeoutMs);
    const roundTripMs = report === null ? null : clock.now() - startedAt;
    return { name, isReachable: report !== null, roundTripMs, report };
  }

  #silentMs(name: NodeId): number | null {
    const at = this.#deps.reports.reportOf(name)?.at;
    return at === undefined ? null : this.#deps.clock.now() - at;
  }
}

/** Picks the highest term, because a partitioned leader may not know that it was replaced. */
function findLeader(results: readonly ReportResult[]): ReportResult | null {
  const leading = results.filter(({ report }) => report?.role === "leader");
  return leading.toSorted((a, b) => (b.report?.term ?? 0) - (a.report?.term ?? 0))[0] ?? null;
}

function votes({ voters, outgoing }: Configuration, name: NodeId): boolean {
  return voters.includes(name) || outgoing.includes(name);
}

interface HealthInputs {
  readonly results: readonly ReportResult[];
  readonly leader: NodeId | null;
}

function healthOf(configuration: Configuration, { results, leader }: HealthInputs): Health {
  const { voters, outgoing } = configuration;
  const counting = new Set(
    results
      .filter((one) => one.isReachable && one.report?.counts !== false)
      .map(({ name }) => name),
  );
  // A joint configuration needs a majority of both the old and the new voters.
  const spare = [voters, ...(outgoing.length > 0 ? [outgoing] : [])].map((half) => {
    return half.filter((name) => counting.has(name)).length - majority(half.length);
  });
  const left = Math.min(...spare);
  const count = voters.filter((name) => counting.has(name)).length;
  const mayFail = Math.max(0, left);
  if (left < 0) {
    const text = `this node can reach only ${count} of ${voters.length} voters`;
    return { state: "no_majority", text, mayFail };
  }
  const fail = mayFail === 0 ? "no more can fail" : `${mayFail} can fail`;
  const text = `${count} of ${voters.length} voters are available, ${fail}`;
  const problems = results.flatMap(({ name, isReachable, report }) => {
    if (!isReachable) return `${name} is unreachable`;
    return report?.trouble ? `${name}: ${report.trouble}` : [];
  });
  if (leader === null) problems.unshift("no leader: an election is in progress");
  if (problems.length === 0) return { state: "healthy", text, mayFail };
  return { state: "degraded", text: `${text}; ${problems.join("; ")}`, mayFail };
}

function eventsOf(results: readonly ReportResult[]): Overview["events"] {
  const reported = results.flatMap(({ name, report }) => {
    return report?.events.map((one) => [one.id, { ...one, node: name }] as const) ?? [];
  });
  // Deduplicate by id: every node reports the latest backup.
  return [...new Map(reported).values()]
    .toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time))
    .slice(0, EVENTS_MAX);
}
