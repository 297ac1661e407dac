/**
 * Sets the cluster's quota to the smallest capacity of its members. The leader collects the
 * capacities and writes the quota to the log, so that all nodes reject the same writes. It lowers
 * the quota only as far as quota-lowering.ts allows.
 */
import { encodeCommand, type PlainCommand, type Quota } from "../../core/kv/commands/command.ts";
import { BASE_FORMAT } from "../../core/kv/format.ts";
import { NO_QUOTA } from "../../core/kv/state.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { NodeId, Term } from "../../core/raft/types.ts";
import type { SharedSettings } from "../../net/peer/wire/report-codec.ts";
import { quorumWithSpace } from "./disk-space.ts";
import type { MemberCapacity, MemberReports } from "../reports/member-reports.ts";
import { type LoweredStore, nextQuota } from "./quota-lowering.ts";
import { smallQuotaMessage } from "../reports/settings-messages.ts";

export interface QuotaManagerDeps {
  readonly node: Pick<RaftNode<unknown>, "submit" | "status">;
  readonly store: LoweredStore & Pick<KvStore, "usedBytes" | "commands" | "format">;
  readonly clock: Clock;
  /** Whether only clients may compact the history. The leader's setting applies. */
  readonly keepsHistory: boolean;
  /** Whether the operator has set a quota. The leader's setting applies. */
  readonly isQuotaSet: boolean;
  /** Whether that quota was set through etcd's flag. */
  readonly countsLikeEtcd?: boolean;
  /** See `MemberSettings.of`. */
  readonly memberSettings: { of(id: NodeId): SharedSettings | undefined };
  readonly reports: Pick<MemberReports, "capacityOf">;
  readonly warn?: ((line: string) => void) | undefined;
  readonly timeouts: Pick<Timeouts, "absenceMs" | "silenceMs">;
}

type KnownCapacity = Quota & { readonly id: NodeId };

/**
 * The first quota is at least this multiple of the existing data's size, so that the usage starts
 * below the warning threshold.
 */
const FIRST_QUOTA_FACTOR = 1.5;

export class QuotaManager {
  readonly #deps: QuotaManagerDeps;
  /** The last quota that each member had the capacity for, or else the first one of this term. */
  readonly #accustomed = new Map<NodeId, Quota>();
  #term: Term | null = null;
  #termStartedAt = 0 as Millis;
  /** The last warning about a held quota; null while the quota is not held. */
  #warning: string | null = null;

  constructor(deps: QuotaManagerDeps) {
    this.#deps = deps;
  }

  /**
   * Called by the first leader of a cluster. The leader's own capacity is the quota until the first
   * round. Otherwise the earliest writes would have no limit, and `#coverExistingData` would take
   * them for the data of an upgraded cluster.
   */
  begin({ bytes }: Quota): void {
    const { store, keepsHistory, countsLikeEtcd = false } = this.#deps;
    // A restored cluster may hold more data and history than this capacity allows.
    if (store.commands > 0) return;
    const quota: Quota = {
      bytes,
      // Only a round shows whether a quorum has enough disk space.
      isDiskLow: false,
      ...(keepsHistory && { keepsHistory }),
      ...(countsLikeEtcd && { countsLikeEtcd }),
    };
    if (!isSameQuota(quota, store.quota)) this.#submit({ type: "quota", ...quota });
  }

  /** Called by the leader in each round, when `reports` has the responses of all members. */
  update(term: Term, responses: readonly MemberCapacity[]): void {
    const { store, clock } = this.#deps;
    const now = clock.now();
    if (term !== this.#term) {
      this.#term = term;
      this.#termStartedAt = now;
      this.#warning = null;
      this.#accustomed.clear();
      for (const { id } of responses) this.#accustomed.set(id, store.quota);
    }
    const capacities: KnownCapacity[] = [];
    for (const { id } of responses) {
      const known = this.#deps.reports.capacityOf(id);
      if (known?.term === term && now - known.at < this.#deps.timeouts.absenceMs)
        capacities.push({ ...known.capacity, id });
    }
    this.#noteAccustomed(responses, capacities);
    // A new leader raises the quota only when it knows the capacity of every member.
    const isComplete =
      capacities.length === responses.length ||
      now - this.#termStartedAt >= this.#deps.timeouts.absenceMs;
    // The list can be empty, because a corrupt node reports no capacity, not even its own.
    if (capacities.length === 0) return;
    // The size of an upgraded cluster's data is known only after its log has been applied.
    if (store.format < BASE_FORMAT) return;
    const { quota } = store;
    const limits: readonly Quota[] = isComplete ? capacities : [...capacities, quota];
    const smallest = smallestCapacity(limits);
    const largestBytes = Math.max(...limits.map(({ bytes }) => bytes));
    const isDiskLow = smallest.isDiskLow && !this.#reachesSpace();
    // An earlier leader may hold the quota for a member that has not responded yet.
    const mayBeHeld = !isComplete && quota.keepsHistory === true;
    const keepsHistory = this.#deps.keepsHistory || mayBeHeld;
    const limiting = capacities.filter(({ bytes }) => bytes === smallest.bytes);
    const countsLikeEtcd = this.#countsLikeEtcd(limiting);
    const wanted: Quota = {
      ...this.#coverExistingData({ ...smallest, isDiskLow }),
      ...(keepsHistory && { keepsHistory }),
      ...(countsLikeEtcd && { countsLikeEtcd }),
    };
    const pendingBytes = this.#deps.node.status().unappliedBytes;
    const accustomed = limiting.flatMap(({ id }) => this.#accustomed.get(id) ?? [])[0] ?? null;
    const next = nextQuota(store, { wanted, largestBytes, accustomed, pendingBytes });
    if (next.isHeld) this.#warnOfHeldQuota(limiting);
    else this.#warning = null;
    if (!isSameQuota(next.quota, quota)) this.#submit({ type: "quota", ...next.quota });
  }

  /** An absent member keeps its entry, while the quota may rise beyond its capacity. */
  #noteAccustomed(members: readonly MemberCapacity[], capacities: readonly KnownCapacity[]): void {
    const { quota } = this.#deps.store;
    for (const { id, bytes } of capacities)
      if (quota.bytes <= bytes) this.#accustomed.set(id, quota);
    for (const id of this.#accustomed.keys())
      if (!members.some((member) => member.id === id)) this.#accustomed.delete(id);
  }

  /**
   * A quota is counted in the unit of the members that set it. Otherwise a leader without etcd's
   * flag could triple the usage. While a member's unit is unknown, etcd's unit stays.
   */
  #countsLikeEtcd(limiting: readonly KnownCapacity[]): boolean {
    const { store, node, memberSettings, countsLikeEtcd: isOwnUnit = false } = this.#deps;
    const byDefault = isOwnUnit || store.quota.countsLikeEtcd === true;
    if (limiting.length === 0) return byDefault;
    const self = node.status().id;
    return limiting.some(({ id, bytes }) => {
      if (id === self) return isOwnUnit;
      const reported = memberSettings.of(id)?.quota;
      return reported?.bytes === bytes ? reported.countsLikeEtcd : byDefault;
    });
  }

  /** Waits for the reports of the small members, which name their settings. */
  #warnOfHeldQuota(limiting: readonly KnownCapacity[]): void {
    const { memberSettings, warn } = this.#deps;
    const small = limiting.flatMap(({ id, bytes }) => {
      const quota = memberSettings.of(id)?.quota;
      return quota?.bytes === bytes ? [{ id, quota }] : [];
    });
    if (small.length === 0) return;
    const cause = smallQuotaMessage(small);
    const line = `writes that add data are refused, to keep the history: ${cause}`;
    if (line !== this.#warning) warn?.(line);
    this.#warning = line;
  }

  #reachesSpace(): boolean {
    const { node, reports, timeouts } = this.#deps;
    return quorumWithSpace(node.status(), reports, timeouts.silenceMs) === "reached";
  }

  /**
   * A cluster that had no quota may hold more data than the default quota allows. Its first quota
   * is set above its size, and stays until the data fits, capacity grows, or the operator sets one.
   */
  #coverExistingData(capacity: Quota): Quota {
    const { store, isQuotaSet } = this.#deps;
    const { quota, usedBytes } = store;
    const mayInherit = quota.isInherited ?? quota.bytes === NO_QUOTA.bytes;
    if (!mayInherit || isQuotaSet) return capacity;
    const needed = Math.ceil(usedBytes * FIRST_QUOTA_FACTOR);
    const bytes = quota.isInherited ? quota.bytes : needed;
    const fits = needed <= capacity.bytes || bytes < capacity.bytes;
    return fits ? capacity : { ...capacity, bytes, isInherited: true };
  }

  /** Proposes a command without waiting for it. If it is lost, the next round proposes it again. */
  #submit(command: PlainCommand): void {
    this.#deps.node.submit([encodeCommand(command)], () => {});
  }
}

function smallestCapacity(capacities: readonly Quota[]): Quota {
  return {
    bytes: Math.min(...capacities.map(({ bytes }) => bytes)),
    isDiskLow: capacities.some(({ isDiskLow }) => isDiskLow),
  };
}

function isSameQuota(a: Quota, b: Quota): boolean {
  const fields = ["bytes", "isDiskLow", "keepsHistory", "isInherited", "countsLikeEtcd"] as const;
  return fields.every((field) => a[field] === b[field]);
}
