/** The limits of the service. */
import type { Retention } from "../core/kv/mvcc/retention.ts";
import type { WatchLimits } from "../core/watch/limits.ts";
import type { CompactionPolicy } from "./auto-compaction.ts";
import type { WriteLimits } from "./queue/write-lane.ts";

export interface ServiceLimits {
  readonly writes: WriteLimits;
  readonly electionMs: number;
  /** The timeout of calls from this node to the leader. */
  readonly callTimeoutMs: number;
  /** The limits on the age and size of the history; null for none. */
  readonly retention: Retention | null;
  /** One of etcd's compaction schedules, if the operator has set one. */
  readonly autoCompaction?: CompactionPolicy | null;
  /** Whether the operator has set a quota, in place of the default. */
  readonly isQuotaSet?: boolean;
  /** Whether that quota was set through etcd's flag. etcd stores small keys in less space. */
  readonly quotaCountsLikeEtcd?: boolean;
  readonly valueBytesMax: number;
  /** The rate limit per user or address; null for no limit. */
  readonly requestsPerSecond: number | null;
  /** How long an idle session token stays valid. Defaults to 5 minutes. */
  readonly sessionMs?: number;
  /** Whether this node hands over the leadership if its disk lags. Defaults to true. */
  readonly slowDiskHandover?: boolean;
  /** Whether this node hands over the leadership if its link is slow. Defaults to true. */
  readonly slowLinkHandover?: boolean;
  /** Overrides some of the default limits on watches. */
  readonly watches?: Partial<WatchLimits>;
}

const MIB = 1024 * 1024;

export function serviceLimits(
  electionMs: number,
  settings: Omit<ServiceLimits, "writes" | "electionMs" | "callTimeoutMs">,
  pendingWriteBytes = 128 * MIB,
): ServiceLimits {
  return {
    writes: {
      // This is about one second of a leader's throughput.
      writesMax: 20_000,
      bytesMax: pendingWriteBytes,
      // A link of 10 Mbit/s carries this to two followers in a tenth of a second.
      windowBytesMin: 64 * 1024,
    },
    electionMs,
    // A healthy leader responds much sooner, and clients still get an error reasonably fast.
    callTimeoutMs: 4 * electionMs,
    ...settings,
  };
}
