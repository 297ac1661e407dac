/** The status of nodes. */
import type { Caller, CallOptions } from "./transport/caller.ts";
import { QuorateError } from "./error.ts";

/** The local status of one node. */
export interface NodeStatus {
  readonly name: string;
  readonly clientUrl: string;
  readonly version: string;
  /** The node's Raft role, such as `leader` or `follower`. */
  readonly role: string;
  readonly term: number;
  /** The leader known to this node, or null if there is none. */
  readonly leader: string | null;
  readonly leaderUrl: string | null;
  /** The time since the last leader contact. Null on the leader, or before the first contact. */
  readonly lastContactMs: number | null;
  /** Whether the node has lost data, and does not vote until it has recovered from its peers. */
  readonly inDoubt: boolean;
  readonly diskHangs: boolean;
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  readonly keyBytes: number;
  readonly historyBytes: number;
  /** The earliest time that can be read, in RFC 3339. Null until all members record times. */
  readonly historySince: string | null;
  /** The cluster's quota for keys and leases. Writes that do not fit are refused. */
  readonly space: {
    readonly used: number;
    /** The parts of `used`, in bytes. */
    readonly usedBy: {
      readonly keys: number;
      /** 0 unless the history counts towards the quota. */
      readonly history: number;
      /** Includes the TTLs of keys. */
      readonly leases: number;
      /** Users, roles and tokens. */
      readonly users: number;
    };
    /** The quota in bytes, or null if it is not known yet. */
    readonly quota: number | null;
    /** Whether no majority has enough disk space, so that writes that need more are rejected. */
    readonly diskLow: boolean;
  };
  /** The active alarms: `NOSPACE` or `CORRUPT`. */
  readonly alarms: readonly string[];
  /** Null if the node has no backup location. */
  readonly backups: {
    /** How far the newest state that can be restored is behind; null if there is none. */
    readonly restorableAgeMs: number | null;
    /** When the newest full backup began, in RFC 3339. */
    readonly lastBackup: string | null;
  } | null;
  /** The state digest, which nodes compare to detect divergence. */
  readonly digest: {
    /** How many commands were applied. */
    readonly commands: number;
    /** A hash chain over all applied commands and their results. */
    readonly chain: string;
    /** The command count up to which a quorum has the same hash, or null if it is not known yet. */
    readonly agreed: number | null;
  };
  readonly log: {
    readonly first: number;
    readonly last: number;
    readonly committed: number;
    readonly applied: number;
    readonly snapshot: number;
    readonly bytes: number;
  };
  readonly scrub: { readonly rounds: number; readonly damages: number };
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** Whether the node was removed from the cluster. */
  readonly removed: boolean;
  /** Whether the node's state diverged from the majority's, so that it rejects data requests. */
  readonly quarantined: boolean;
  /** The event loop delay since the node started. */
  readonly loopDelayMs: { readonly p50: number; readonly p99: number; readonly max: number };
  /** The longest event loop stall of the last minutes and its cause, or null if there was none. */
  readonly longTurn: { readonly ms: number; readonly by: string } | null;
  readonly ready: boolean;
}

/** The status of one endpoint, or the error of the status request. */
export type EndpointStatus =
  | { readonly endpoint: string; readonly status: NodeStatus; readonly error: null }
  | { readonly endpoint: string; readonly status: null; readonly error: QuorateError };

export async function statusOf(
  caller: Caller,
  endpoint: string,
  options: CallOptions,
): Promise<NodeStatus> {
  const request = { method: "GET", path: "/v1/status" } as const;
  return toCamelCaseKeys(await caller.callOne<object>(endpoint, request, options)) as NodeStatus;
}

/** Returns one result for each endpoint, in the order of the endpoints. */
export function statusOfAll(caller: Caller, options: CallOptions): Promise<EndpointStatus[]> {
  const statusAt = async (endpoint: string): Promise<EndpointStatus> => {
    try {
      return { endpoint, status: await statusOf(caller, endpoint, options), error: null };
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return { endpoint, status: null, error };
    }
  };
  return Promise.all(caller.endpoints.map(statusAt));
}

/** Recursively converts object keys from snake_case to camelCase. */
export function toCamelCaseKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(toCamelCaseKeys);
  if (typeof value !== "object" || value === null) return value;
  const renamed = Object.entries(value).map(([name, inner]) => [
    name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase()),
    toCamelCaseKeys(inner),
  ]);
  return Object.fromEntries(renamed) as unknown;
}
