/** One node's service layer, shared by the HTTP and etcd APIs. */
import type { Clock, Millis } from "../lib/clock.ts";
import { rangeRequirement } from "../core/kv/auth/authorize.ts";
import type { AccessRefusal } from "../core/kv/auth/users.ts";
import type { PlainCommand, Quota } from "../core/kv/commands/command.ts";
import { BASE_FORMAT, type ClusterIds } from "../core/kv/format.ts";
import type { Lease } from "../core/kv/leases.ts";
import type { KvResult, KvStore } from "../core/kv/store.ts";
import type { LeaseId } from "../core/kv/mvcc/version.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { RaftStatus } from "../core/raft/status.ts";
import type { ClusterTime, NodeId, Term } from "../core/raft/types.ts";
import type { PeerCalls } from "../net/peer/wire/peer-calls.ts";
import { type Watch, WatchHub, type WatchOptions, type WatchRefusal } from "../core/watch/hub.ts";
import { Authenticator, type SignedTokens } from "./auth/credentials.ts";
import { Permissions } from "./auth/permissions.ts";
import { Propagation } from "./auth/propagation.ts";
import { UserAdmin } from "./auth/users.ts";
import type { AuditLog } from "./audit.ts";
import { Alarms } from "./alarms.ts";
import { Backups, type BackupDeps } from "./backups.ts";
import type { Call } from "../net/request/call.ts";
import type { ServiceError } from "../net/request/errors.ts";
import type { Addresses } from "./cluster/cluster-view.ts";
import { startCompaction, whenPurged } from "./compaction.ts";
import { ConsistencyCheck } from "./cluster/consistency-check.ts";
import { ReadBarrier, type ReadBarrierDeps } from "./cluster/read-barrier.ts";
import { Renewer, type RenewerDeps } from "./renewals/renewer.ts";
import { SharedRead } from "./cluster/shared-read.ts";
import { readIndexCalls } from "./cluster/leader-calls.ts";
import { LagMonitor, type LagMonitorDeps } from "./cluster/lag-monitor.ts";
import { LeaderLoss } from "./cluster/leader-loss.ts";
import type { Leadership, LeaderWatch } from "./cluster/leader-watch.ts";
import { startExpiry } from "./leases.ts";
import type { ServiceLimits } from "./limits.ts";
import { ClientRequestStats } from "./cluster/client-request-stats.ts";
import { Locks } from "./locks/locks.ts";
import { Members, type MembersDeps } from "./cluster/members.ts";
import { MemberSettings, type MemberSettingsDeps } from "./cluster/member-settings.ts";
import { raiseFormat } from "./cluster/format-upgrade.ts";
import { type MemberCapacity, MemberReports } from "./cluster/member-reports.ts";
import { Placement, type PlacementDeps } from "./placement/placement.ts";
import { QuotaManager } from "./cluster/quota-manager.ts";
import { logClockStep } from "./cluster/wall-clock.ts";
import { Reads } from "./reads.ts";
import { behindError, watchRefused } from "./refusals.ts";
import type { StoreTotals } from "./cluster/self-report.ts";
import { type Check, serviceChecks } from "./health.ts";
import { History } from "./history.ts";
import { RequestRateLimit } from "./request-rate-limit.ts";
import { Space } from "./space.ts";
import { Top } from "./top.ts";
import { Traffic } from "./cluster/traffic.ts";
import { writeCommand, type WriteCommandDeps, type WriteResult } from "./write-command.ts";
import { WriteLane, type WriteLaneDeps } from "./queue/write-lane.ts";
import { Writer, type WriterDeps } from "./writes.ts";
import type { Txn } from "../core/kv/commands/operation.ts";
import { isReadOnly } from "../core/kv/commands/txn.ts";
import type { Jobs } from "../lib/jobs.nodejs.ts";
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

export interface StoreStatus extends StoreTotals, Pick<KvStore, "usedParts"> {
  readonly compactRevision: number;
  /** The previous compaction revision, which can differ between nodes. */
  readonly compactedBefore: number;
  /** The number of commands applied. */
  readonly commands: number;
  /** A digest of all these commands and their results. */
  readonly digest: string;
  /** The latest command count at which a majority had the same digest; null if none yet. */
  readonly agreed: number | null;
}

/** The memory that a watch uses, excluding the keys of its range. */
const WATCH_BYTES = 1024;

/**
 * All operations that a node offers to clients. Every promise settles by the deadline of its call.
 * It rejects with a ServiceError, which says whether a write may have been applied.
 */
export class KvService {
  readonly scheduler: Scheduler;
  readonly timeouts: Timeouts;
  readonly reads: Reads;
  readonly history: History;
  readonly locks: Locks;
  readonly members: Members;
  readonly memberSettings: MemberSettings;
  readonly reports: MemberReports;
  readonly placement: Placement;
  readonly backups: Backups;
  readonly watches: WatchHub;
  readonly consistencyCheck: ConsistencyCheck;
  readonly permissions: Permissions;
  readonly authenticator: Authenticator;
  /** Null if there is no rate limit. */
  readonly requestLimit: RequestRateLimit | null;
  readonly users: UserAdmin;
  readonly alarms: Alarms;
  readonly leaderLoss: LeaderLoss;
  readonly lag: LagMonitor;
  readonly renewer: Renewer;
  readonly sharedRead: SharedRead;
  readonly load = new ClientRequestStats();
  readonly traffic: Traffic;
  readonly top: Top;
  readonly space: Space;
  /** Null if auditing is off. */
  readonly audit: AuditLog | null;
  readonly #deps: KvServiceDeps;
  readonly #readBarrier: ReadBarrier;
  readonly #writing: WriteCommandDeps;
  readonly #quota: QuotaManager;
  #isCaughtUp = false;
  readonly #caughtUpCallbacks: (() => void)[] = [];

  constructor(given: KvServiceDeps) {
    const timeouts = timeoutsFor(given.limits.electionMs);
    this.timeouts = timeouts;
    this.traffic = new Traffic(given.clock);
    const deps = { ...given, timeouts, traffic: this.traffic };
    const { node, store, leaders, clock, limits, capacity, audit } = deps;
    const { callTimeoutMs, requestsPerSecond, sessionMs } = limits;
    const { guard } = store;
    this.#deps = deps;
    this.audit = audit;
    const scheduler = (this.scheduler = deps.scheduler ?? new Scheduler(clock));
    const tryRead = (timeoutMs: number) => this.tryCatchUp(timeoutMs);
    const lag = (this.lag = new LagMonitor({ ...deps, scheduler, tryRead }));
    this.watches = this.#createWatchHub();
    leaders.update(node.status());
    this.leaderLoss = new LeaderLoss({ ...deps, scheduler, electionMs: limits.electionMs });
    const readIndexes = readIndexCalls({ ...deps, guard, callTimeoutMs }, deps.node.forwardedReads);
    const readBarrier = new ReadBarrier({ ...deps, readIndexes, lag, load: this.load });
    this.#readBarrier = readBarrier;
    this.sharedRead = new SharedRead({ ...deps, readBarrier });
    const reports = (this.reports = new MemberReports(deps));
    this.placement = new Placement({ ...deps, guard, reports });
    const onLate = (forwardsSlowly: boolean) => this.placement.reportLateWrites(forwardsSlowly);
    const lane = { ...deps, guard, callTimeoutMs, onLate, limits: limits.writes };
    const permissions = (this.permissions = new Permissions({ store, audit }));
    const writer = new Writer({
      ...deps,
      permissions,
      readBarrier,
      lanes: { writes: new WriteLane(lane, "writes"), renewals: new WriteLane(lane, "renewals") },
      onNoSpace: (bytes, deadline) => this.#onNoSpace(bytes, deadline),
      onOverQuota: (message) => (this.space.lastRefusal = message),
      load: this.load,
      valueBytesMax: limits.valueBytesMax,
    });
    const shared = { ...deps, readBarrier, permissions, writer, scheduler, sessionMs };
    this.reads = new Reads(shared);
    this.history = new History({ ...deps, reads: this.reads });
    this.renewer = this.#createRenewer({ ...shared, guard, callTimeoutMs });
    this.locks = new Locks({ ...shared, renewer: this.renewer, lag });
    this.members = new Members({ ...deps, callTimeoutMs, readBarrier, permissions });
    this.backups = new Backups(shared);
    this.top = new Top(shared);
    this.space = new Space(shared);
    this.authenticator = new Authenticator(shared);
    const propagation = new Propagation({ ...deps, guard });
    this.#writing = { ...shared, propagation, reads: this.reads };
    this.users = new UserAdmin({ ...shared, authenticator: this.authenticator, propagation });
    this.alarms = new Alarms({ ...shared, propagation, write: writer.write.bind(writer) });
    const term = () => node.status().term;
    this.consistencyCheck = new ConsistencyCheck({ store, scheduler, term, capacity, timeouts });
    this.memberSettings = new MemberSettings({ ...deps, reports });
    this.#quota = this.#createQuotaManager();
    this.requestLimit =
      requestsPerSecond === null ? null : new RequestRateLimit(requestsPerSecond, clock);
  }

  async #onNoSpace(bytes: number, deadline: Millis): Promise<ServiceError | null> {
    await this.alarms.onRefused(bytes, deadline);
    return this.memberSettings.explainNoSpace(deadline);
  }

  #createRenewer(deps: Omit<RenewerDeps, "isLockRenewable" | "renewLock">): Renewer {
    return new Renewer({
      ...deps,
      isLockRenewable: (target, actor) => this.locks.isRenewable(target, actor),
      renewLock: (renewal, call) => this.locks.renewHere(renewal, call),
    });
  }

  #createQuotaManager(): QuotaManager {
    const { limits } = this.#deps;
    return new QuotaManager({
      ...this.#deps,
      timeouts: this.timeouts,
      memberSettings: this.memberSettings,
      reports: this.reports,
      keepsHistory: limits.retention === null,
      isQuotaSet: limits.isQuotaSet ?? false,
      countsLikeEtcd: limits.quotaCountsLikeEtcd ?? false,
    });
  }

  #createWatchHub(): WatchHub {
    const { store, limits } = this.#deps;
    const clock = this.scheduler.clockFor("watches");
    const watchLimits = { graceMs: this.timeouts.silenceMs, ...limits.watches };
    return new WatchHub({ store, clock, lag: this.lag, limits: watchLimits });
  }

  /** Starts compaction, lease expiry, the placement of the leader, and the monitors. */
  start(jobs: Jobs): void {
    const { node, store, leaders, limits } = this.#deps;
    const { scheduler } = this;
    const lead = () => {
      if (leaders.leader !== leaders.self) return;
      // The log of a new cluster has only the entry that begins its first term.
      if (node.status().lastIndex <= 1) this.#quota.begin(this.consistencyCheck.capacity);
      // An empty proposal is enough to run `baseFormatRaiser` and `wallClockLogger`.
      if (store.format < BASE_FORMAT || store.times.oldest === null) node.submit([], () => {});
    };
    lead();
    jobs.onStop(leaders.listen(lead));
    const largestLimits = () => this.memberSettings.largestLimits(leaders.now.term);
    startCompaction({ ...this.#deps, ...limits, scheduler, largestLimits }, jobs);
    startExpiry(this.#deps, jobs);
    jobs.onStop(this.leaderLoss.start());
    this.lag.start(jobs);
    this.placement.start(jobs);
    void this.#catchUpAfterStart(jobs.signal);
  }

  /** Called on the leader, with the members' responses to each round of the divergence check. */
  onRound(term: Term, responses: readonly MemberCapacity[]): void {
    this.reports.noteCapacities(term, responses);
    this.memberSettings.onRound(term, responses);
    this.#quota.update(term, responses);
    raiseFormat(this.#deps, responses);
    logClockStep(this.#deps);
  }

  /** Must be called when this node is removed from the cluster. Ends pending requests. */
  onRemoved(): void {
    this.#deps.leaders.remove();
    this.locks.close();
  }

  /**
   * Resolves when the command is applied. Commands with the same idempotency key are applied once.
   * Rejects with a ServiceError also if the store refused the command.
   */
  write(command: PlainCommand, call: Call): Promise<WriteResult> {
    return writeCommand(this.#writing, command, call);
  }

  /** A read-only transaction runs as a read, and adds no log entry. */
  txn(txn: Txn, call: Call): Promise<WriteResult> {
    if (isReadOnly(txn)) return this.reads.txn(txn, call);
    const { compares, success, failure } = txn;
    return this.write({ type: "txn", compares, success, failure }, call);
  }

  /** Resolves to whether this node applied all currently committed entries before the timeout. */
  catchUpForPeer(): Promise<boolean> {
    return this.#readBarrier.tryWaitForReadIndex(this.timeouts.catchUpMs);
  }

  /** See `ReadBarrier.revisionAtEndOfLog`. */
  revisionAtEndOfLog(timeoutMs: number): Promise<number> | null {
    return this.#readBarrier.revisionAtEndOfLog(timeoutMs);
  }

  /** Resolves to whether a linearizable read would succeed within this time. */
  tryCatchUp(timeoutMs: number): Promise<boolean> {
    return this.#readBarrier.tryWaitForReadIndex(timeoutMs);
  }

  /**
   * Rejects with a ServiceError unless the client is an operator, by the latest known permissions.
   */
  async authorizeOperator(call: Call): Promise<void> {
    await this.#readBarrier.refreshPermissions(call);
    this.permissions.authorize(call, "operator");
  }

  /** Resolves when this node has freed all compacted history. */
  whenPurged(call: Call): Promise<void> {
    return whenPurged({ store: this.#deps.store, scheduler: this.scheduler }, call);
  }

  /** Renews a lease. Resolves to null if the lease does not exist. */
  renew(id: LeaseId, call: Call): Promise<Lease | null> {
    return this.renewer.renewLease(id, call);
  }

  /**
   * Watches this node's own state, which may be behind that of other nodes. The sink is not called
   * before the next iteration of the event loop. The watch ends with the scope of the call at the
   * latest. Throws ServiceError.
   */
  watch(options: WatchOptions, call: Call): Watch {
    const isBehind = this.lag.hasReached(options.needsLeader === false ? "behindLeader" : "behind");
    // Without a leader, no other node may be any better.
    if (isBehind && this.leadership.leader !== null) throw behindError();
    const watch = this.openWatch(options, call);
    if (typeof watch === "string") throw watchRefused(watch, this.#deps.store);
    return watch;
  }

  /** Like `watch`, but returns a rejection instead of throwing, except for a denied permission. */
  openWatch(options: WatchOptions, call: Call): Watch | WatchRefusal {
    const { permissions } = this;
    const need = rangeRequirement(options.selection, "read");
    permissions.authorize(call, need);
    const { key, end } = options.selection;
    this.traffic.onRead(call, key, 0);
    const release = call.scope?.keep(WATCH_BYTES + 2 * (key.length + (end?.length ?? 0)));
    if (release === null) return "TOO_MANY";
    const watch = this.watches.open({
      ...options,
      client: call.client,
      reasonToEnd: () => (permissions.refusalOf(call, need)?.code ?? null) as AccessRefusal | null,
      endsAt: this.#tokenExpiryOf(call),
    });
    if (typeof watch === "string") {
      release?.();
      return watch;
    }
    const close = () => {
      release?.();
      cancel?.();
      watch.close();
    };
    const cancel: (() => void) | undefined = call.scope?.onClose(close);
    return { ...watch, close };
  }

  /** When the call's API token expires. Session tokens do not expire while they are in use. */
  #tokenExpiryOf({ author }: Call): number {
    const { store } = this.#deps;
    const hash = author === "node" ? undefined : author?.token;
    const token = hash === undefined ? null : store.users.tokens.findIncludingExpired(hash);
    return token?.endsAt ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Whether any client waits for a write that another client has yet to make. Long polls, and
   * etcd's locks and elections, use watches.
   */
  get hasWaiters(): boolean {
    return this.watches.count > 0 || this.locks.queues.hasWaiters || this.#readBarrier.hasWaiters;
  }

  /** The cluster id of the peer protocol, or null if unknown. */
  get foundingId(): string | null {
    return this.#deps.clusterIds?.founding ?? null;
  }

  /** The revision of this node's store. */
  get revision(): number {
    return this.#deps.store.revision;
  }

  /** The replicated clock on which leases expire. */
  get clusterTime(): ClusterTime {
    return this.#deps.node.clusterTime();
  }

  get electionMs(): number {
    return this.#deps.limits.electionMs;
  }

  get leadership(): Leadership {
    return this.#deps.leaders.now;
  }

  /** The leader's client URL, or null if it is unknown. */
  get leaderUrl(): string | null {
    const { leader } = this.leadership;
    return leader === null ? null : this.#deps.clientUrlOf(leader);
  }

  raftStatus(): RaftStatus {
    return this.#deps.node.status();
  }

  storeStatus(): StoreStatus {
    const { store } = this.#deps;
    return {
      revision: store.revision,
      compactRevision: store.compactRevision,
      compactedBefore: store.compactedBefore,
      historySince: store.times.oldest,
      keys: store.liveKeys,
      keyBytes: store.liveBytes,
      historyBytes: store.historyBytes,
      leases: store.leases.size,
      usedBytes: store.usedBytes,
      usedParts: store.usedParts,
      quota: store.quota,
      commands: store.commands,
      digest: store.digest,
      agreed: this.consistencyCheck.agreed,
    };
  }

  scrubStatus(): ScrubStatus {
    return this.#deps.scrubStatus();
  }

  /** Calls `run` when this node has applied every write acknowledged before it started. */
  whenCaughtUp(run: () => void): void {
    this.#caughtUpCallbacks.push(run);
  }

  /** Whether this node has a leader, and may still lack writes from before its start. */
  get isCatchingUp(): boolean {
    return !this.#isCaughtUp && this.leadership.leader !== null;
  }

  checks(lostQuorum: string | null = null): readonly Check[] {
    const status = { ...this.raftStatus(), leader: this.leadership.leader };
    return serviceChecks(status, this.#deps.store, {
      isCaughtUp: this.#isCaughtUp,
      isCutOff: this.leaderLoss.isCutOff,
      servesReads: this.lag.level === "current",
      lostQuorum,
    });
  }

  /** Waits until this node has applied every write that was acknowledged before its start. */
  async #catchUpAfterStart(stopped: AbortSignal): Promise<void> {
    const { limits, leaders } = this.#deps;
    // Each attempt times out only so that the loop notices a stop. The timeout allows for two
    // calls, because the previous attempt's call may still be in flight.
    const tryMs = 3 * limits.callTimeoutMs;
    while (!stopped.aborted && !this.#isCaughtUp && !leaders.isRemoved) {
      this.#isCaughtUp = await this.tryCatchUp(tryMs);
    }
    if (this.#isCaughtUp) for (const run of this.#caughtUpCallbacks.splice(0)) run();
  }
}
