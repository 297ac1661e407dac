/** What the members have last reported about themselves. A silent member keeps its entry. */
import type { RaftNode } from "../../core/driver/node.ts";
import type { Quota } from "../../core/kv/commands/command.ts";
import { membersOf } from "../../core/raft/membership.ts";
import type { NodeId, Term } from "../../core/raft/types.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import type { Sender } from "../../net/peer/wire/identity.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import type { NodeReport } from "../../net/peer/wire/report-codec.ts";

export interface MemberReportsDeps {
  readonly node: Pick<RaftNode<unknown>, "currentMembers">;
  readonly calls: Pick<PeerCalls, "report">;
  readonly leaders: { readonly self: NodeId };
  readonly clock: Pick<Clock, "now">;
  readonly timeouts: Pick<Timeouts, "requestMs">;
}

/** A member's response in one round of the consistency check. */
export interface MemberCapacity {
  readonly id: NodeId;
  /** Null if the member did not respond. */
  readonly capacity: Quota | null;
}

export interface KnownReport {
  readonly report: NodeReport;
  readonly at: Millis;
  /** The member's latest known process when the report was requested. */
  readonly process: string | undefined;
}

export interface KnownCapacity {
  readonly capacity: Quota;
  /** The term in which this node received it as the leader. */
  readonly term: Term;
  readonly at: Millis;
}

export interface Refresh {
  readonly at: Millis;
  readonly done: Promise<unknown>;
}

/** Any number of refreshes within this time cause one call to each member. */
export const REFRESH_INTERVAL_MS = 1_000;

export class MemberReports {
  readonly #deps: MemberReportsDeps;
  readonly #reports = new Map<NodeId, KnownReport>();
  readonly #capacities = new Map<NodeId, KnownCapacity>();
  readonly #processes = new Map<NodeId, string>();
  #lastRefresh: Refresh | null = null;

  constructor(deps: MemberReportsDeps) {
    this.#deps = deps;
  }

  get members(): readonly NodeId[] {
    return membersOf(this.#deps.node.currentMembers().configuration);
  }

  reportOf(id: NodeId): KnownReport | undefined {
    return this.#reports.get(id);
  }

  /** Whether the member has reported, and is not known to have restarted since. */
  isCurrent(id: NodeId): boolean {
    const known = this.#reports.get(id);
    return known !== undefined && known.process === this.#processes.get(id);
  }

  /** Fetches the report of a member that has restarted, because its settings may have changed. */
  async onHello({ from, incarnation, start }: Sender): Promise<void> {
    this.#processes.set(from, `${incarnation} ${start}`);
    if (!this.isCurrent(from)) await this.fetch(from, this.#deps.timeouts.requestMs);
  }

  capacityOf(id: NodeId): KnownCapacity | undefined {
    return this.#capacities.get(id);
  }

  /** Asks another node for its report. Resolves to null if it does not respond. */
  async fetch(id: NodeId, timeoutMs: number): Promise<NodeReport | null> {
    const { calls, clock } = this.#deps;
    const process = this.#processes.get(id);
    const report = await calls.report(id, null, timeoutMs).catch(asCallError);
    if (report instanceof PeerCallError) return null;
    this.#forgetRemoved();
    // A late response from before a restart must not replace the current report.
    if (process === this.#processes.get(id) || !this.isCurrent(id))
      this.#reports.set(id, { report, at: clock.now(), process });
    return report;
  }

  /** Asks all other members. The timeout allows for a congested link. */
  refresh(): Refresh {
    const { clock, leaders, timeouts } = this.#deps;
    const at = clock.now();
    if (this.#lastRefresh === null || at - this.#lastRefresh.at >= REFRESH_INTERVAL_MS) {
      const others = this.members.filter((id) => id !== leaders.self);
      const done = Promise.all(others.map((id) => this.fetch(id, timeouts.requestMs)));
      this.#lastRefresh = { at, done };
    }
    return this.#lastRefresh;
  }

  /** Called by the leader in each round, with the responses of all members. */
  noteCapacities(term: Term, responses: readonly MemberCapacity[]): void {
    const at = this.#deps.clock.now();
    this.#forgetRemoved();
    for (const { id, capacity } of responses)
      if (capacity !== null) this.#capacities.set(id, { capacity, term, at });
  }

  #forgetRemoved(): void {
    const { members } = this;
    for (const table of [this.#reports, this.#capacities, this.#processes])
      for (const id of table.keys()) if (!members.includes(id)) table.delete(id);
  }
}
