/** The limits of the service. */
import type { Retention } from "../kv/mvcc/retention.ts";
import type { WatchLimits } from "../watch/limits.ts";
import type { WriteLimits } from "./writes.ts";

export interface ServiceLimits {
  readonly writes: WriteLimits;
  readonly electionMs: number;
  /** The timeout of calls from this node to the leader. */
  readonly callTimeoutMs: number;
  /** Null: only clients compact the history. */
  readonly retention: Retention | null;
  /** Whether the operator has set a quota, in place of the default. */
  readonly isQuotaSet?: boolean;
  /** Whether that quota was set for etcd, which stores small keys in less space. */
  readonly quotaCountsLikeEtcd?: boolean;
  readonly valueBytesMax: number;
  /** Of one user or address. Null: no limit. */
  readonly requestsPerSecond: number | null;
  /** How long a token for a password stays valid without use. By default, 5 minutes. */
  readonly sessionMs?: number;
  /** Replaces some of the default limits. */
  readonly watches?: Partial<WatchLimits>;
}

const MIB = 1024 * 1024;

export function serviceLimits(
  electionMs: number,
  settings: Omit<ServiceLimits, "writes" | "electionMs" | "callTimeoutMs">,
  clientMemoryBytes = 512 * MIB,
): ServiceLimits {
  return {
    // A leader takes about as many writes in a second. Their commands are copies of the requests.
    writes: { writesMax: 20_000, bytesMax: clientMemoryBytes / 4 },
    electionMs,
    // A leader that works answers much sooner, and clients do not wait too long for an error.
    callTimeoutMs: 4 * electionMs,
    ...settings,
  };
}
