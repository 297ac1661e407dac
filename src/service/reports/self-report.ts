/** Builds this node's status report, which any node can fetch for the cluster overview. */
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { canVote, type RaftStatus } from "../../core/raft/status.ts";
import type {
  Handicaps,
  NodeEvent,
  NodeReport,
  UploadClaim,
} from "../../net/peer/wire/report-codec.ts";
import type { ConsistencyCheck } from "../consistency/consistency-check.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";
import type { ClientRequestStats } from "../statistics/client-request-stats.ts";
import type { MemberSettings } from "./member-settings.ts";
import type { Members } from "../members/members.ts";
import { isQuotaNearlyFull, type QuotaUsage } from "../space/space-warning.ts";

/** The fields of a report that come from the process rather than the service. */
export interface ProcessStatus
  extends Pick<
    NodeReport,
    "version" | "clientUrl" | "fsyncMs" | "loopDelayMs" | "memoryBytes" | "diskBytes" | "events"
  > {
  /** The duration of a sync if the disk is slow, and otherwise null. Reported in `trouble`. */
  readonly slowSyncMs: number | null;
}

export interface StoreTotals extends QuotaUsage {
  readonly revision: number;
  readonly keys: number;
  readonly keyBytes: number;
  readonly historyBytes: number;
  /** The earliest time that can be read, in Unix milliseconds; null if there are no times. */
  readonly historySince: number | null;
  readonly leases: number;
}

/** The parts of the service that reports read. */
export interface ReportedService {
  readonly members: Pick<Members, "view">;
  readonly memberSettings: Pick<MemberSettings, "own">;
  readonly placement: { readonly handicaps: Handicaps };
  readonly load: ClientRequestStats;
  readonly timeouts: Pick<Timeouts, "silenceMs">;
  readonly consistencyCheck: ConsistencyCheck;
  readonly watches: {
    readonly count: number;
    readonly eventsSent: { perSecond(now: Millis): number };
  };
  readonly backups: {
    readonly scheduled: {
      readonly last: CompletedBackup | null;
      readonly continuesFrom: number | null;
      readonly archivedIndex: number | null;
      readonly uploadClaim: UploadClaim | null;
    } | null;
  };
  raftStatus(): RaftStatus;
  storeStatus(): StoreTotals;
}

/** A scheduled backup that has completed. */
export interface CompletedBackup {
  /** The start time, in milliseconds since the Unix epoch. */
  readonly at: number;
  readonly bytes: number;
}

export interface SelfReportDeps {
  readonly service: ReportedService;
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
  readonly processStatus: () => ProcessStatus;
}

export class SelfReport {
  readonly #deps: SelfReportDeps;
  /** The term and start time of this node's leadership; null if it is not the leader. */
  #leadership: { readonly term: number; readonly from: Millis } | null = null;

  constructor(deps: SelfReportDeps) {
    this.#deps = deps;
    this.#trackLeadership();
    deps.leaders.listen(() => this.#trackLeadership());
  }

  build(): NodeReport {
    const { service, clock, processStatus } = this.#deps;
    const status = service.raftStatus();
    const now = clock.now();
    const { load, watches } = service;
    const last = service.backups.scheduled?.last ?? null;
    const writes = load.writes.recent(now);
    const reads = load.reads.recent(now);
    const p99s = [writes.p99Ms, reads.p99Ms].filter((ms) => ms !== null);
    const { events, slowSyncMs, ...about } = processStatus();
    return {
      ...about,
      events: last === null ? events : [backupEvent(last), ...events],
      role: roleOf(status),
      term: status.term,
      trouble: this.#problem(status, slowSyncMs),
      counts: canVote(status, service.consistencyCheck.isCorrupt),
      leadsForMs: this.#leadership === null ? null : now - this.#leadership.from,
      followers: followersOf(status),
      writesPerS: writes.perSecond,
      readsPerS: reads.perSecond,
      eventsPerS: watches.eventsSent.perSecond(now),
      p99Ms: p99s.length === 0 ? null : Math.max(...p99s),
      watchers: watches.count,
      lastBackup: last === null ? null : new Date(last.at).toISOString(),
      archivesFrom: service.backups.scheduled?.continuesFrom ?? null,
      archivedIndex: service.backups.scheduled?.archivedIndex ?? null,
      uploadClaim: service.backups.scheduled?.uploadClaim ?? null,
      members: service.members.view().members.map(({ name, peerUrl }) => ({ name, peerUrl })),
      settings: service.memberSettings.own,
      handicaps: service.placement.handicaps,
    };
  }

  #trackLeadership(): void {
    const { leaders, clock } = this.#deps;
    const { role, term } = leaders.now;
    if (role !== "leader") this.#leadership = null;
    else if (this.#leadership?.term !== term) this.#leadership = { term, from: clock.now() };
  }

  #problem(
    { isRecovering, diskHangs, writingMs }: RaftStatus,
    slowSyncMs: number | null,
  ): string | null {
    const { service } = this.#deps;
    const { consistencyCheck } = service;
    if (consistencyCheck.isCorrupt) return "its state differs from the majority's";
    if (isRecovering) return "it is recovering lost data from the other members";
    const { bytes, isDiskLow } = consistencyCheck.capacity;
    if (isDiskLow) return "its disk is nearly full";
    if (diskHangs || writingMs >= service.timeouts.silenceMs) return "its disk is not responding";
    const usage = service.storeStatus();
    // Only the member with the smallest capacity, which sets the quota, reports this.
    const isLimit = bytes <= usage.quota.bytes && isQuotaNearlyFull(usage);
    // A quota can stay nearly full for a long time, so it must not hide a slow disk.
    const problems = isLimit ? ["its quota for keys is nearly used up"] : [];
    if (slowSyncMs !== null) {
      problems.push(`its disk is slow (a sync takes ${Math.round(slowSyncMs)} ms)`);
    }
    return problems.length === 0 ? null : problems.join(", and ");
  }
}

/** Every node reports this event with the same id. */
function backupEvent({ at, bytes }: CompletedBackup): NodeEvent {
  const text = `a backup of ${(bytes / 1e6).toFixed(1)} MB was created`;
  return { id: `backup-${at}`, time: new Date(at).toISOString(), text };
}

function roleOf({ id, role, configuration }: RaftStatus): NodeReport["role"] {
  if (role === "precandidate") return "candidate";
  return role === "follower" && configuration.learners.includes(id) ? "learner" : role;
}

function followersOf({ id, followers, lastIndex }: RaftStatus): NodeReport["followers"] {
  return (followers ?? [])
    .filter((one) => one.id !== id)
    .map((one) => ({
      name: one.id,
      lag: one.matchIndex === 0 ? null : lastIndex - one.matchIndex,
      heardMs: one.lastContactMs,
    }));
}
