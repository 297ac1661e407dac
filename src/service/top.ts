/** The busiest prefixes and clients of the whole cluster, combined from all members' counters. */
import type { ReadBarrier } from "./leader/read-barrier.ts";
import {
  addressOf,
  byRequests,
  type Traffic,
  type TrafficGroup,
  TrafficTable,
} from "./statistics/traffic.ts";
import { FIRST_KEY } from "../core/kv/mvcc/key.ts";
import type { Clock } from "../lib/clock.ts";
import { memoizeFor } from "../lib/memoize.ts";
import type { Timeouts } from "../lib/timeouts.ts";
import type { RaftNode } from "../core/driver/node.ts";
import { membersOf } from "../core/raft/membership.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { Call } from "../net/request/call.ts";
import type { TrafficRow } from "../net/peer/wire/call-schemas.ts";
import type { PeerCalls } from "../net/peer/wire/peer-calls.ts";
import { asCallError, PeerCallError } from "../net/peer/sending/peer-link.ts";
import type { Permissions } from "./auth/permissions.ts";

export interface TopDeps {
  readonly node: Pick<RaftNode<unknown>, "currentMembers">;
  readonly leaders: { readonly self: NodeId };
  readonly calls: Pick<PeerCalls, "traffic">;
  readonly traffic: Traffic;
  readonly readBarrier: Pick<ReadBarrier, "refreshPermissions">;
  readonly permissions: Permissions;
  readonly clock: Clock;
  readonly timeouts: Pick<Timeouts, "peerMs">;
}

export interface TopReport {
  /** The rows, with the most requests first. */
  readonly rows: readonly TrafficRow[];
  /** The members whose requests are not included: they are down. */
  readonly missing: readonly NodeId[];
}

/** How long a report is cached, so that polling clients share one round of peer calls. */
const CACHE_MS = 500;

export class Top {
  readonly #deps: TopDeps;
  readonly #reports: Readonly<Record<TrafficGroup, () => Promise<TopReport>>>;

  constructor(deps: TopDeps) {
    this.#deps = deps;
    const cached = (by: TrafficGroup) => memoizeFor(CACHE_MS, deps.clock, () => this.#gather(by));
    this.#reports = { prefix: cached("prefix"), client: cached("client") };
  }

  /**
   * Works without a quorum. Prefixes require read permission for all keys. Clients require an
   * operator, and only root sees their user names.
   */
  async read(by: TrafficGroup, call: Call): Promise<TopReport> {
    const { readBarrier, permissions } = this.#deps;
    await readBarrier.refreshPermissions(call);
    const allKeys = { key: FIRST_KEY, end: null, right: "read" } as const;
    permissions.authorize(call, by === "prefix" ? allKeys : "operator");
    const report = await this.#reports[by]();
    if (by === "prefix" || permissions.refusalOf(call, "root") === null) return report;
    const rows = report.rows.map((row) => ({ ...row, name: addressOf(row.name) }));
    return { ...report, rows: combined(by, rows) };
  }

  async #gather(by: TrafficGroup): Promise<TopReport> {
    const { node, leaders, calls, traffic, timeouts } = this.#deps;
    const members = membersOf(node.currentMembers().configuration);
    const others = members.filter((id) => id !== leaders.self);
    const timeoutMs = Math.ceil(timeouts.peerMs / 2);
    const replies = await Promise.all(
      others.map((id) => calls.traffic(id, by, timeoutMs).catch(asCallError)),
    );
    const rows = replies.flatMap((reply) => (reply instanceof PeerCallError ? [] : reply));
    const missing = others.filter((_, at) => replies[at] instanceof PeerCallError);
    return { rows: combined(by, [...traffic.rows(by), ...rows]), missing };
  }
}

function combined(by: TrafficGroup, rows: readonly TrafficRow[]): TrafficRow[] {
  return new TrafficTable(by).addAll(rows).rows.sort(byRequests);
}
