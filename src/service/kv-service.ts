/** One node's service layer, shared by the HTTP and etcd APIs. */
import { rangeRequirement } from "../core/kv/auth/authorize.ts";
import type { AccessRefusal } from "../core/kv/auth/users.ts";
import type { PlainCommand } from "../core/kv/commands/command.ts";
import { BASE_FORMAT } from "../core/kv/format.ts";
import type { Lease } from "../core/kv/leases.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { LeaseId } from "../core/kv/mvcc/version.ts";
import type { RaftStatus } from "../core/raft/status.ts";
import type { ClusterTime, Term } from "../core/raft/types.ts";
import type { Watch, WatchOptions, WatchRefusal } from "../core/watch/hub.ts";
import type { Call } from "../net/request/call.ts";
import { startCompaction, whenPurged } from "./compaction.ts";
import type { Leadership } from "./leader/leader-watch.ts";
import { startExpiry } from "./leases.ts";
import { raiseFormat } from "./upkeep/format-upgrade.ts";
import type { MemberCapacity } from "./reports/member-reports.ts";
import { logClockStep } from "./upkeep/wall-clock.ts";
import { behindError, watchRefused } from "./refusals.ts";
import type { StoreTotals } from "./reports/self-report.ts";
import { type Check, serviceChecks } from "./health.ts";
import { writeCommand, type WriteResult } from "./write-command.ts";
import type { Txn } from "../core/kv/commands/operation.ts";
import { isReadOnly } from "../core/kv/commands/txn.ts";
import type { Jobs } from "../lib/jobs.nodejs.ts";
import { type ScrubStatus, ServiceParts } from "./service-parts.ts";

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
export class KvService extends ServiceParts {
  #isCaughtUp = false;
  readonly #caughtUpCallbacks: (() => void)[] = [];

  /** Starts compaction, lease expiry, the placement of the leader, and the monitors. */
  start(jobs: Jobs): void {
    const { node, store, leaders, limits } = this.deps;
    const { scheduler } = this;
    const lead = () => {
      if (leaders.leader !== leaders.self) return;
      // The log of a new cluster has only the entry that begins its first term.
      if (node.status().lastIndex <= 1) this.quota.begin(this.consistencyCheck.capacity);
      // An empty proposal is enough to run `baseFormatRaiser` and `wallClockLogger`.
      if (store.format < BASE_FORMAT || store.times.oldest === null) node.submit([], () => {});
    };
    lead();
    jobs.onStop(leaders.listen(lead));
    const largestLimits = () => this.memberSettings.largestLimits(leaders.now.term);
    const { retention, autoCompaction } = limits;
    startCompaction(
      { node, store, leaders, scheduler, retention, autoCompaction, largestLimits },
      jobs,
    );
    startExpiry({ node, store, leaders }, jobs);
    jobs.onStop(this.leaderLoss.start());
    this.lag.start(jobs);
    this.placement.start(jobs);
    void this.#catchUpAfterStart(jobs.signal);
  }

  /** Called on the leader, with the members' responses to each round of the divergence check. */
  onRound(term: Term, responses: readonly MemberCapacity[]): void {
    const { node, store, formatOf, wallClock } = this.deps;
    this.reports.noteCapacities(term, responses);
    this.memberSettings.onRound(term, responses);
    this.quota.update(term, responses);
    raiseFormat({ node, store, formatOf }, responses);
    logClockStep({ node, store, wallClock });
  }

  /** Must be called when this node is removed from the cluster. Ends pending requests. */
  onRemoved(): void {
    this.deps.leaders.remove();
    this.locks.close();
  }

  /**
   * Resolves when the command is applied. Commands with the same idempotency key are applied once.
   * Rejects with a ServiceError also if the store refused the command.
   */
  write(command: PlainCommand, call: Call): Promise<WriteResult> {
    return writeCommand(this.writing, command, call);
  }

  /** A read-only transaction runs as a read, and adds no log entry. */
  txn(txn: Txn, call: Call): Promise<WriteResult> {
    if (isReadOnly(txn)) return this.reads.txn(txn, call);
    const { compares, success, failure } = txn;
    return this.write({ type: "txn", compares, success, failure }, call);
  }

  /** Resolves to whether this node applied all currently committed entries before the timeout. */
  catchUpForPeer(): Promise<boolean> {
    return this.readBarrier.tryWaitForReadIndex(this.timeouts.catchUpMs);
  }

  /** See `ReadBarrier.revisionAtEndOfLog`. */
  revisionAtEndOfLog(timeoutMs: number): Promise<number> | null {
    return this.readBarrier.revisionAtEndOfLog(timeoutMs);
  }

  /** Resolves to whether a linearizable read would succeed within this time. */
  tryCatchUp(timeoutMs: number): Promise<boolean> {
    return this.readBarrier.tryWaitForReadIndex(timeoutMs);
  }

  /**
   * Rejects with a ServiceError unless the client is an operator, by the latest known permissions.
   */
  async authorizeOperator(call: Call): Promise<void> {
    await this.readBarrier.refreshPermissions(call);
    this.permissions.authorize(call, "operator");
  }

  /** Resolves when this node has freed all compacted history. */
  whenPurged(call: Call): Promise<void> {
    return whenPurged({ store: this.deps.store, scheduler: this.scheduler }, call);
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
    if (typeof watch === "string") throw watchRefused(watch, this.deps.store);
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
    const { store } = this.deps;
    const hash = author === "node" ? undefined : author?.token;
    const token = hash === undefined ? null : store.users.tokens.findIncludingExpired(hash);
    return token?.endsAt ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Whether any client waits for a write that another client has yet to make. Long polls, and
   * etcd's locks and elections, use watches.
   */
  get hasWaiters(): boolean {
    return this.watches.count > 0 || this.locks.queues.hasWaiters || this.readBarrier.hasWaiters;
  }

  /** The cluster id of the peer protocol, or null if unknown. */
  get foundingId(): string | null {
    return this.deps.clusterIds?.founding ?? null;
  }

  /** The revision of this node's store. */
  get revision(): number {
    return this.deps.store.revision;
  }

  /** The replicated clock on which leases expire. */
  get clusterTime(): ClusterTime {
    return this.deps.node.clusterTime();
  }

  get electionMs(): number {
    return this.deps.limits.electionMs;
  }

  get leadership(): Leadership {
    return this.deps.leaders.now;
  }

  /** The leader's client URL, or null if it is unknown. */
  get leaderUrl(): string | null {
    const { leader } = this.leadership;
    return leader === null ? null : this.deps.clientUrlOf(leader);
  }

  raftStatus(): RaftStatus {
    return this.deps.node.status();
  }

  storeStatus(): StoreStatus {
    const { store } = this.deps;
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
    return this.deps.scrubStatus();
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
    return serviceChecks(status, this.deps.store, {
      isCaughtUp: this.#isCaughtUp,
      isCutOff: this.leaderLoss.isCutOff,
      servesReads: this.lag.level === "current",
      lostQuorum,
    });
  }

  /** Waits until this node has applied every write that was acknowledged before its start. */
  async #catchUpAfterStart(stopped: AbortSignal): Promise<void> {
    const { limits, leaders } = this.deps;
    // Each attempt times out only so that the loop notices a stop. The timeout allows for two
    // calls, because the previous attempt's call may still be in flight.
    const tryMs = 3 * limits.callTimeoutMs;
    while (!stopped.aborted && !this.#isCaughtUp && !leaders.isRemoved) {
      this.#isCaughtUp = await this.tryCatchUp(tryMs);
    }
    if (this.#isCaughtUp) for (const run of this.#caughtUpCallbacks.splice(0)) run();
  }
}
