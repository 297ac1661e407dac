/** Creates the parts of a node's service, and names what each of them gets. */
import type { Clock, Millis } from "../lib/clock.ts";
import type { Quota } from "../core/kv/commands/command.ts";
import type { ClusterIds } from "../core/kv/format.ts";
import type { KvResult, KvStore } from "../core/kv/store.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { PeerCalls } from "../net/peer/wire/peer-calls.ts";
import { WatchHub } from "../core/watch/hub.ts";
import { Authenticator, type SignedTokens } from "./auth/credentials.ts";
import { Permissions } from "./auth/permissions.ts";
import { Propagation } from "./auth/propagation.ts";
import { UserAdmin } from "./auth/users.ts";
import type { AuditLog } from "./audit.ts";
import { Alarms } from "./alarms.ts";
import { Backups, type BackupDeps } from "./backups.ts";
import type { ServiceError } from "../net/request/errors.ts";
import type { Addresses } from "./members/cluster-view.ts";
import { ConsistencyCheck } from "./consistency/consistency-check.ts";
import { ReadBarrier, type ReadBarrierDeps } from "./leader/read-barrier.ts";
import { Renewer, type RenewerDeps } from "./renewals/renewer.ts";
import { SharedRead } from "./leader/shared-read.ts";
import { type LeaderCallsDeps, readIndexCalls } from "./leader/leader-calls.ts";
import { LagMonitor, type LagMonitorDeps } from "./lag/lag-monitor.ts";
import { LeaderLoss } from "./leader/leader-loss.ts";
import type { LeaderWatch } from "./leader/leader-watch.ts";
import type { ServiceLimits } from "./limits.ts";
import { ClientRequestStats } from "./statistics/client-request-stats.ts";
import { Locks } from "./locks/locks.ts";
import { Members, type MembersDeps } from "./members/members.ts";
import { MemberSettings, type MemberSettingsDeps } from "./reports/member-settings.ts";
import { MemberReports } from "./reports/member-reports.ts";
import { Placement, type PlacementDeps } from "./placement/placement.ts";
import { QuotaManager } from "./space/quota-manager.ts";
import { Reads } from "./reads.ts";
import { History } from "./history.ts";
import { RequestRateLimit } from "./request-rate-limit.ts";
import { Space } from "./space.ts";
import { Top } from "./top.ts";
import { Traffic } from "./statistics/traffic.ts";
import type { WriteCommandDeps } from "./write-command.ts";
import { WriteLane, type WriteLaneDeps } from "./queue/write-lane.ts";
import { Writer, type WriterDeps } from "./writes.ts";
import { Scheduler } from "../lib/scheduler.ts";
import { type Timeouts, timeoutsFor } from "../lib/timeouts.ts";

export type ServedNode = BackupDeps["node"] &
  ReadBarrierDeps["node"] &
  MembersDeps["node"] &
  WriterDeps["node"] &
  Pick<RaftNode<KvResult>, "clusterTime" | "forwardedReads"> &
  WriteLaneDeps["node"] &
  PlacementDeps["node"];

export interface KvServiceDeps extends Addresses, Pick<MemberSettingsDeps, "sharedSettings"> {
  readonly node: ServedNode;
  readonly store: KvStore;
  readonly calls: Pick<PeerCalls, "forward" | "readIndex" | "members" | "catchUp" | "traffic"> &
    RenewerDeps["calls"] &
    LagMonitorDeps["calls"] &
    Pick<PeerCalls, "report" | "lateWrites">;
  /** Tracks the current leader. The node's `onChange` must update it. */
  readonly leaders: LeaderWatch;
  readonly clock: Clock;
  /** Shared with the API servers. If omitted, the service creates its own. */
  readonly scheduler?: Scheduler;
  readonly limits: ServiceLimits;
  scrubStatus(): ScrubStatus;
  /** The capacity of this node. */
  readonly capacity: () => Quota;
  /** Null if auditing is off. */
  readonly audit: AuditLog | null;
  /** If null, tokens are random and stored in the replicated state. */
  readonly signedTokens: SignedTokens | null;
  /** Returns the newest format that a member can read, or null if it has never responded. */
  readonly formatOf: (id: NodeId) => number | null;
  /** The ids that this node stores if it leads a new cluster. */
  readonly clusterIds?: ClusterIds;
  /** Returns the wall-clock time in Unix milliseconds. If omitted, revisions have no times. */
  readonly wallClock?: () => number;
  /** Logs a warning for the operator. */
  readonly warn?: (line: string) => void;
}

/** The scrub rereads all files periodically to detect damage on disk. */
export interface ScrubStatus {
  /** The number of complete passes over all files. */
  readonly rounds: number;
  /** The number of times that a damaged file was found. */
  readonly damages: number;
}

/** The base of `KvService`, which adds the operations that span several parts. */
export class ServiceParts {
  readonly scheduler: Scheduler;
  readonly timeouts: Timeouts;
  readonly load = new ClientRequestStats();
  readonly traffic: Traffic;
  /** Null if auditing is off. */
  readonly audit: AuditLog | null;
  readonly permissions: Permissions;
  readonly lag: LagMonitor;
  readonly watches: WatchHub;
  readonly leaderLoss: LeaderLoss;
  readonly sharedRead: SharedRead;
  readonly reports: MemberReports;
  readonly placement: Placement;
  readonly reads: Reads;
  readonly history: History;
  readonly renewer: Renewer;
  readonly locks: Locks;
  readonly members: Members;
  readonly backups: Backups;
  readonly top: Top;
  readonly space: Space;
  readonly authenticator: Authenticator;
  readonly users: UserAdmin;
  readonly alarms: Alarms;
  readonly consistencyCheck: ConsistencyCheck;
  readonly memberSettings: MemberSettings;
  /** Null if there is no rate limit. */
  readonly requestLimit: RequestRateLimit | null;
  protected readonly deps: KvServiceDeps;
  protected readonly readBarrier: ReadBarrier;
  protected readonly writing: WriteCommandDeps;
  protected readonly quota: QuotaManager;

  constructor(deps: KvServiceDeps) {
    const { node, store, calls, leaders, clock, limits, capacity, audit, wallClock, warn } = deps;
    const { electionMs, requestsPerSecond } = limits;
    const { guard } = store;
    this.deps = deps;
    this.audit = audit;
    const timeouts = (this.timeouts = timeoutsFor(electionMs));
    const scheduler = (this.scheduler = deps.scheduler ?? new Scheduler(clock));
    const traffic = (this.traffic = new Traffic(clock));
    const permissions = (this.permissions = new Permissions({ store, audit }));

    const tryRead = (timeoutMs: number) => this.readBarrier.tryWaitForReadIndex(timeoutMs);
    this.lag = new LagMonitor({ node, leaders, calls, scheduler, timeouts, limits, tryRead, warn });
    this.watches = this.#createWatchHub();
    leaders.update(node.status());
    this.leaderLoss = new LeaderLoss({ node, leaders, clock, scheduler, electionMs });
    const readBarrier = (this.readBarrier = this.#createReadBarrier());
    this.sharedRead = new SharedRead({ store, readBarrier, timeouts });
    const reports = (this.reports = new MemberReports({ node, calls, leaders, clock, timeouts }));
    this.placement = this.#createPlacement();

    const writer = this.#createWriter();
    const propagation = new Propagation({ node, leaders, calls, clock, guard, timeouts });
    this.reads = new Reads({ node, store, readBarrier, permissions, scheduler, traffic });
    this.writing = { store, scheduler, readBarrier, writer, propagation, reads: this.reads };
    this.history = new History({ store, reads: this.reads, wallClock });
    this.renewer = this.#createRenewer(writer);
    this.locks = this.#createLocks(writer);
    this.members = this.#createMembers();
    this.backups = new Backups({ node, store, readBarrier, clock, scheduler, permissions, warn });
    this.top = this.#createTop();
    this.space = new Space({ store, readBarrier, permissions, scheduler });
    [this.authenticator, this.users] = this.#createAuth(writer, propagation);
    this.alarms = this.#createAlarms(writer, propagation);

    const term = () => node.status().term;
    this.consistencyCheck = new ConsistencyCheck({ store, scheduler, term, capacity, timeouts });
    const { sharedSettings } = deps;
    const settingsDeps = { store, reports, leaders, clock, timeouts, sharedSettings, warn };
    this.memberSettings = new MemberSettings(settingsDeps);
    this.quota = this.#createQuotaManager();
    this.requestLimit =
      requestsPerSecond === null ? null : new RequestRateLimit(requestsPerSecond, clock);
  }

  #createWatchHub(): WatchHub {
    const { store, limits } = this.deps;
    const clock = this.scheduler.clockFor("watches");
    const watchLimits = { graceMs: this.timeouts.silenceMs, ...limits.watches };
    return new WatchHub({ store, clock, lag: this.lag, limits: watchLimits });
  }

  /** What each part needs that sends calls to the leader. */
  get #toLeader(): LeaderCallsDeps & Pick<KvServiceDeps, "calls" | "leaders"> {
    const { calls, leaders, clock, store, limits } = this.deps;
    return { calls, leaders, clock, guard: store.guard, callTimeoutMs: limits.callTimeoutMs };
  }

  #createReadBarrier(): ReadBarrier {
    const { node, store, leaders, clock, clientUrlOf } = this.deps;
    const { lag, load, timeouts } = this;
    const readIndexes = readIndexCalls(this.#toLeader, node.forwardedReads);
    return new ReadBarrier({
      node,
      store,
      leaders,
      readIndexes,
      lag,
      clock,
      clientUrlOf,
      load,
      timeouts,
    });
  }

  #createPlacement(): Placement {
    const { node, store, calls, leaders, clock, limits, capacity, warn } = this.deps;
    const { reports, timeouts } = this;
    const { guard } = store;
    return new Placement({
      node,
      calls,
      reports,
      leaders,
      clock,
      guard,
      timeouts,
      limits,
      capacity,
      warn,
    });
  }

  #createWriter(): Writer {
    const { node, store, leaders, clock, limits } = this.deps;
    const { readBarrier, permissions, load, traffic, timeouts } = this;
    const onLate = (forwardsSlowly: boolean) => this.placement.reportLateWrites(forwardsSlowly);
    const lane = { ...this.#toLeader, node, timeouts, onLate, limits: limits.writes };
    return new Writer({
      node,
      store,
      leaders,
      clock,
      readBarrier,
      permissions,
      load,
      traffic,
      lanes: { writes: new WriteLane(lane, "writes"), renewals: new WriteLane(lane, "renewals") },
      valueBytesMax: limits.valueBytesMax,
      onNoSpace: (bytes, deadline) => this.#onNoSpace(bytes, deadline),
      onOverQuota: (message) => (this.space.lastRefusal = message),
    });
  }

  async #onNoSpace(bytes: number, deadline: Millis): Promise<ServiceError | null> {
    await this.alarms.onRefused(bytes, deadline);
    return this.memberSettings.explainNoSpace(deadline);
  }

  #createRenewer(writer: Writer): Renewer {
    return new Renewer({
      ...this.#toLeader,
      node: this.deps.node,
      store: this.deps.store,
      timeouts: this.timeouts,
      permissions: this.permissions,
      traffic: this.traffic,
      readBarrier: this.readBarrier,
      writer,
      isLockRenewable: (target, actor) => this.locks.isRenewable(target, actor),
      renewLock: (renewal, call) => this.locks.renewHere(renewal, call),
    });
  }

  #createLocks(writer: Writer): Locks {
    const { node, store, clock, limits } = this.deps;
    const { lag, scheduler, readBarrier, permissions, renewer } = this;
    return new Locks({
      node,
      store,
      clock,
      limits,
      lag,
      scheduler,
      readBarrier,
      permissions,
      renewer,
      writer,
    });
  }

  #createMembers(): Members {
    const { node, store, calls, leaders, clock, limits, clientUrlOf, peerUrlOf } = this.deps;
    const { readBarrier, permissions, timeouts } = this;
    const { callTimeoutMs } = limits;
    return new Members({
      node,
      store,
      calls,
      leaders,
      clock,
      clientUrlOf,
      peerUrlOf,
      readBarrier,
      permissions,
      timeouts,
      callTimeoutMs,
    });
  }

  #createTop(): Top {
    const { node, leaders, calls, clock } = this.deps;
    const { traffic, readBarrier, permissions, timeouts } = this;
    return new Top({ node, leaders, calls, traffic, readBarrier, permissions, clock, timeouts });
  }

  #createAuth(writer: Writer, propagation: Propagation): [Authenticator, UserAdmin] {
    const { node, store, clock, signedTokens, limits } = this.deps;
    const { readBarrier, permissions, timeouts, scheduler } = this;
    const both = { signedTokens, store, node, readBarrier, clock, permissions, writer, timeouts };
    const authenticator = new Authenticator(both);
    const { sessionMs } = limits;
    const users = new UserAdmin({ ...both, authenticator, propagation, scheduler, sessionMs });
    return [authenticator, users];
  }

  #createAlarms(writer: Writer, propagation: Propagation): Alarms {
    const { node, store, leaders, clock } = this.deps;
    const { readBarrier, permissions, timeouts } = this;
    const write = writer.write.bind(writer);
    return new Alarms({
      node,
      store,
      leaders,
      clock,
      readBarrier,
      permissions,
      propagation,
      write,
      timeouts,
    });
  }

  #createQuotaManager(): QuotaManager {
    const { node, store, clock, limits, warn } = this.deps;
    return new QuotaManager({
      node,
      store,
      clock,
      warn,
      timeouts: this.timeouts,
      memberSettings: this.memberSettings,
      reports: this.reports,
      keepsHistory: limits.retention === null,
      isQuotaSet: limits.isQuotaSet ?? false,
      countsLikeEtcd: limits.quotaCountsLikeEtcd ?? false,
    });
  }
}
