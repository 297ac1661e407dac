/**
 * The settings of all members that affect the others, from their reports. The leader polls them
 * often. Every node also fetches them from a member that has restarted, so that a new leader knows
 * the settings of a member that is down.
 */
import { mayGrow } from "../../core/kv/quota.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { NodeId, Term } from "../../core/raft/types.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { SharedSettings } from "../../net/peer/wire/report-codec.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { isMuchSmaller } from "../space/quota-lowering.ts";
import { type HistoryPeriod, longestHistory } from "./longest-history.ts";
import { type MemberCapacity, type MemberReports, REFRESH_INTERVAL_MS } from "./member-reports.ts";
import { retentionWarnings, smallQuotaMessage } from "./settings-messages.ts";

export type { SharedSettings };

/** The settings of a member from which its limits on the history follow. */
export interface HistoryLimits extends HistoryPeriod {
  /** The history that its disk has room for. */
  readonly historyBytes: number;
  readonly quotaBytes: number;
}

export interface MemberSettingsDeps {
  readonly store: Pick<KvStore, "quota" | "alarms" | "guard">;
  readonly reports: MemberReports;
  readonly leaders: { readonly self: NodeId };
  readonly clock: Clock;
  readonly timeouts: Pick<Timeouts, "peerMs" | "absenceMs">;
  /** This node's settings. */
  readonly sharedSettings: () => SharedSettings;
  readonly warn?: ((line: string) => void) | undefined;
}

/** How often the leader fetches the settings, unless a member is new or has another capacity. */
const POLL_INTERVAL_MS = 5_000;
const ANY_AGE: HistoryPeriod = { ageMs: Number.MAX_SAFE_INTEGER, keepsSmallHistory: false };
const UNLIMITED: HistoryLimits = {
  ...ANY_AGE,
  historyBytes: Number.MAX_SAFE_INTEGER,
  quotaBytes: Number.MAX_SAFE_INTEGER,
};

export class MemberSettings {
  readonly #deps: MemberSettingsDeps;
  /** The latest poll of this node as the leader. */
  #poll: { readonly term: Term; readonly at: Millis } | null = null;
  /** The term and the warnings of the latest poll that has ended. */
  #polled: { readonly term: Term; readonly warnings: readonly string[] } | null = null;
  /** Since when this node has waited for the report of a new or restarted member. */
  #awaitedSince = new Map<NodeId, Millis>();

  constructor(deps: MemberSettingsDeps) {
    this.#deps = deps;
  }

  get own(): SharedSettings {
    return this.#deps.sharedSettings();
  }

  /** Undefined if the member has not responded. */
  of(id: NodeId): SharedSettings | undefined {
    const { leaders, reports } = this.#deps;
    return id === leaders.self ? this.own : reports.reportOf(id)?.report.settings;
  }

  /**
   * The settings that decide what may be deleted. Null while a member has not reported to this node
   * since its start. That wait is limited, because the member may be gone for good.
   */
  ofAllMembers(): readonly SharedSettings[] | null {
    const { clock, leaders, reports, timeouts } = this.#deps;
    const now = clock.now();
    const unknown = reports.members.filter((id) => id !== leaders.self && !reports.isCurrent(id));
    this.#awaitedSince = new Map(unknown.map((id) => [id, this.#awaitedSince.get(id) ?? now]));
    const isWaiting = [...this.#awaitedSince.values()].some((at) => now - at < timeouts.absenceMs);
    return isWaiting ? null : [...this.#all().values()];
  }

  /** Called by the leader in each round. Warns once in a term of each difference in retention. */
  onRound(term: Term, responses: readonly MemberCapacity[]): void {
    const { clock, store, reports, warn } = this.#deps;
    const now = clock.now();
    const isChanged = responses.some(
      ({ id, capacity }) => capacity !== null && this.of(id)?.quota.bytes !== capacity.bytes,
    );
    const intervalMs = isChanged ? REFRESH_INTERVAL_MS : POLL_INTERVAL_MS;
    if (this.#poll?.term === term && now - this.#poll.at < intervalMs) return;
    this.#poll = { term, at: now };
    const compare = (): void => {
      const warnings = retentionWarnings(this.#all());
      const logged = this.#polled?.term === term ? this.#polled.warnings : [];
      for (const line of warnings) if (!logged.includes(line)) warn?.(line);
      this.#polled = { term, warnings };
    };
    reports.refresh().done.then(compare).catch(store.guard.reporter("the comparison of settings"));
  }

  /** The largest limits of any member. They are infinite until the leader of `term` has asked. */
  largestLimits(term: Term): HistoryLimits {
    if (this.#polled?.term !== term) return UNLIMITED;
    const { reports } = this.#deps;
    const all = [...this.#all().values()];
    const capacities = reports.members.map((id) => reports.capacityOf(id)?.capacity.bytes ?? 0);
    const complete = this.ofAllMembers();
    return {
      ...(complete === null ? ANY_AGE : longestHistory(complete)),
      historyBytes: Math.max(0, ...all.map(({ historyBytesMax }) => historyBytesMax)),
      quotaBytes: Math.max(0, ...capacities),
    };
  }

  /**
   * The error for a write that the quota has refused, if that quota is too small only because of
   * some members. Otherwise null. Resolves by the deadline.
   */
  async explainNoSpace(deadline: Millis): Promise<ServiceError | null> {
    const { clock, store, reports, timeouts } = this.#deps;
    if (!mayGrow(store)) return null;
    const { at, done } = reports.refresh();
    // A member that does not respond must not delay each refusal by a whole timeout.
    const until = Math.min(deadline, at + timeouts.peerMs / 2);
    await new Promise<void>((resolve, reject) => {
      const cancel = clock.after(Math.max(0, until - clock.now()), resolve);
      done.then(() => resolve(), reject).finally(cancel);
    });
    const all = [...this.#all()].map(([id, { quota }]) => ({ id, quota }));
    const largestBytes = Math.max(...all.map(({ quota }) => quota.bytes));
    const small = all.filter(
      ({ quota }) => quota.bytes <= store.quota.bytes && isMuchSmaller(quota.bytes, largestBytes),
    );
    if (small.length === 0) return null;
    const text = `the cluster has no space for this write: ${smallQuotaMessage(small)}`;
    return new ServiceError("NO_SPACE", text);
  }

  /** The current members whose settings are known. */
  #all(): ReadonlyMap<NodeId, SharedSettings> {
    const all = new Map<NodeId, SharedSettings>();
    for (const id of new Set([...this.#deps.reports.members, this.#deps.leaders.self])) {
      const settings = this.of(id);
      if (settings) all.set(id, settings);
    }
    return all;
  }
}
