/** Limits that are derived from the available memory and disk space, or fixed. */
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import { cpuLimit } from "../../lib/system.nodejs.ts";
import type { Config } from "./config.ts";
import {
  availableBytes,
  QUOTA_OFFSET_BYTES,
  defaultQuotaBytes,
  memoryLimits,
  QUOTA_BYTES_MIN,
  DEFAULT_QUOTA_RATIO,
} from "./memory.ts";
import { isSingleExecutable, machineMemoryBytes } from "../process/heap-limit.ts";
import type { SnapshotLimits } from "../../core/driver/snapshots.ts";
import type { Retention } from "../../core/kv/mvcc/retention.ts";
import type { RaftOptions } from "../../core/raft/options.ts";
import type { Configuration } from "../../core/raft/types.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

/** The WAL starts a new segment at this size, so that old segments can be deleted. */
export const SEGMENT_BYTES_MAX = 64 * MIB;
const SEGMENT_BYTES_MIN = 16 * MIB;
/** The approximate number of segments when the log has its maximum size. */
const LOG_SEGMENTS = 256;
/** On a disk with slow syncs, a batch of the log grows to this size. Four fill a segment. */
export const BATCH_BYTES_MAX = SEGMENT_BYTES_MAX / 4;
/** A batch is a copy of its entries, so it takes at most this share of the log's limit. */
const BATCH_LOG_SHARE = 1 / 8;
/**
 * The share of the disk that triggers a snapshot of the log, and caps history when space is low.
 */
const DISK_SHARE = 1 / 32;
const SCARCE_HISTORY_BYTES_MAX = 64 * MIB;
/** The maximum share of the disk for history, which is what the default quota leaves free. */
const HISTORY_DISK_SHARE = 1 / 8;
/** How long a stopping node still serves open connections. deploy/proxy relies on this value. */
export const STOP_NOTICE_MS = 500;

/** With less memory, a few of the largest requests can exhaust a full node. */
const MEMORY_BYTES_MIN = 256 * MIB;
/** Enough for a node with little data and many clients. */
const RECOMMENDED_BYTES_MIN = 512e6;
/** A configured quota above this share of the memory causes a warning. */
const QUOTA_SHARE_MAX = 0.5;
/**
 * The default quota, as a share of the disk. Data is stored in two snapshots and the log. The rest
 * is a margin, because free space is checked only once a second.
 */
const QUOTA_DISK_SHARE = 1 / 4;
/** A snapshot is due when the log reaches this share of its allowance. */
const LOG_SHARE = 1 / 4;
/** The share of the disk for the log while a snapshot is written. */
const LOG_DISK_SHARE_MAX = 1 / 8;
const UNLIMITED = Number.MAX_SAFE_INTEGER;

/** How much data this node can hold, as `src/core/kv/quota.ts` counts it. */
export function quotaBytes(config: Pick<Config, "quotaBytes" | "diskQuotaBytes">): number {
  const ofDisk = Math.floor((config.diskQuotaBytes ?? UNLIMITED) * QUOTA_DISK_SHARE);
  return config.quotaBytes ?? Math.min(defaultQuotaBytes(), ofDisk);
}

/** A warning if this node has too little memory for its limits to protect it. */
export function smallMemoryWarning(bytes = machineMemoryBytes()): string | null {
  if (bytes >= MEMORY_BYTES_MIN) return null;
  const [own, least] = [Math.floor(bytes / MIB), MEMORY_BYTES_MIN / MIB];
  return `${own} MiB of memory may run out under load: the minimum is ${least} MiB`;
}

/** A warning if the quota may need more memory than this node has. */
export function largeQuotaWarning(config: Pick<Config, "quotaBytes">): string | null {
  const bytes = config.quotaBytes;
  const available = availableBytes();
  const most = Math.max(
    Math.floor((available - QUOTA_OFFSET_BYTES) * QUOTA_SHARE_MAX),
    QUOTA_BYTES_MIN,
  );
  if (bytes === null || bytes <= most) return null;
  const { memoryBytes } = requirementsFor(bytes);
  return (
    `--quota-bytes ${bytes} may be too much for this node's memory: it needs ` +
    `${Math.ceil(memoryBytes / MIB)} MiB, and has ${Math.floor(available / MIB)}. Use ${most} ` +
    `or less, or ${memoryRemedy(memoryBytes)}`
  );
}

/** What a node needs for a given amount of data. */
export interface Requirements {
  readonly memoryBytes: number;
  /** With this much memory, the data fits within the default quota. */
  readonly recommendedMemoryBytes: number;
  /** Free space for two snapshots, the log and the reserve: see storage/headroom.ts. */
  readonly diskBytes: number;
}

/** `dataBytes` is the size of the data in memory, as `src/core/kv/quota.ts` counts it. */
export function requirementsFor(dataBytes: number): Requirements {
  return {
    memoryBytes: QUOTA_OFFSET_BYTES + dataBytes / QUOTA_SHARE_MAX,
    recommendedMemoryBytes: Math.max(
      QUOTA_OFFSET_BYTES + dataBytes / DEFAULT_QUOTA_RATIO,
      RECOMMENDED_BYTES_MIN,
    ),
    diskBytes: 2 * dataBytes + Math.max(GIB, dataBytes) + SEGMENT_BYTES_MAX,
  };
}

/** Returns an error message with a remedy if the data does not fit in memory, or else null. */
export function memoryShortage(dataBytes: number): string | null {
  const available = availableBytes();
  const { memoryBytes } = requirementsFor(dataBytes);
  if (memoryBytes <= available || dataBytes <= QUOTA_BYTES_MIN) return null;
  return (
    `its ${Math.ceil(dataBytes / MIB)} MiB of data need ${Math.ceil(memoryBytes / MIB)} MiB of ` +
    `memory, and this node has ${Math.floor(available / MIB)} MiB: ${memoryRemedy(memoryBytes)}`
  );
}

function memoryRemedy(neededBytes: number): string {
  const setting = isSingleExecutable() ? "--node-options" : "NODE_OPTIONS";
  return neededBytes <= machineMemoryBytes()
    ? `raise the heap limit: ${setting}=--max-old-space-size=${Math.ceil(neededBytes / MIB)}`
    : "give the machine or container more memory";
}

/** The history that a disk of this size has room for. */
export function historyBytesMax(diskBytes: number): number {
  return Math.floor(diskBytes * HISTORY_DISK_SHARE);
}

/** History is capped to leave disk space for the data. The caps follow the size of the disk. */
function retentionOf(config: Config, diskBytes: () => number): Retention | null {
  if (config.historySeconds === 0) return null;
  return {
    ageMs: config.historySeconds * 1_000,
    keepsSmallHistory: config.keepsSmallHistory,
    get bytesMax(): number {
      return historyBytesMax(diskBytes());
    },
    get scarceBytesMax(): number {
      return Math.min(SCARCE_HISTORY_BYTES_MAX, Math.floor(diskBytes() * DISK_SHARE));
    },
  };
}

/** Derives the settings of the KV service. */
export function serviceSettings(config: Config, diskBytes: () => number) {
  const { valueBytes, clientRequests } = config;
  return {
    retention: retentionOf(config, diskBytes),
    autoCompaction: config.autoCompaction,
    isQuotaSet: config.quotaBytes !== null,
    quotaCountsLikeEtcd: config.quotaCountsLikeEtcd,
    valueBytesMax: valueBytes,
    requestsPerSecond: clientRequests,
    sessionMs: config.authTokenTtl * 1_000,
    slowDiskHandover: config.slowDiskHandover,
    slowLinkHandover: config.slowLinkHandover,
    // Adds 10 %, because one client may use only 10/11 of the total: see lib/fair-shares.ts.
    watches: { watchersMax: config.clientWatches + Math.ceil(config.clientWatches / 10) },
  };
}

export interface LogLimits {
  /** The log size at which writes are refused. A snapshot starts at half of it at the latest. */
  readonly bytesMax: number;
  /** The setting `snapshotBytes`, capped to fit the memory and the disk. */
  readonly snapshotBytes: number;
  /** The WAL segment size. Large segments slow startup, and small ones fill the directory. */
  readonly segmentBytes: number;
  /** How large a batch of the WAL may grow while syncs are slow. */
  readonly batchBytes: number;
}

/** Returns the limits for the current size of the disk. Raft reads them for every proposal. */
export function logLimits(config: Config, diskBytes: () => number): () => LogLimits {
  let last: { readonly total: number; readonly limits: LogLimits } | null = null;
  return () => {
    const total = diskBytes();
    if (last?.total !== total) last = { total, limits: logLimitsFor(config, total) };
    return last.limits;
  };
}

function logLimitsFor(config: Config, diskBytes: number): LogLimits {
  const ofMemory = memoryLimits(config).log;
  const ofQuota = Math.max(GIB, quotaBytes({ ...config, diskQuotaBytes: diskBytes }));
  const bytesMax = Math.floor(Math.min(ofMemory, diskBytes * LOG_DISK_SHARE_MAX, ofQuota));
  const snapshotBytesMax = Math.floor(Math.min(ofMemory * LOG_SHARE, diskBytes * DISK_SHARE));
  const snapshotBytes = Math.min(config.snapshotBytes, snapshotBytesMax);
  const usualSegmentBytes = Math.max(SEGMENT_BYTES_MIN, Math.floor(bytesMax / LOG_SEGMENTS));
  const segmentBytes = Math.min(usualSegmentBytes, SEGMENT_BYTES_MAX, snapshotBytes);
  const batchBytes = Math.min(BATCH_BYTES_MAX, Math.floor(bytesMax * BATCH_LOG_SHARE));
  return { bytesMax, snapshotBytes, segmentBytes, batchBytes };
}

/**
 * The CPU time of the longest usual pause, such as a garbage collection during a burst of writes. A
 * CPU limit stretches it. Members tend to have equal limits, so a new leader would pause as long.
 */
const PAUSE_CPU_MS = 150;
/** A container's limit can change while it runs. */
const CPU_LIMIT_INTERVAL_MS = 5_000;

/** Returns Raft's `pauseMs`. A job follows the CPU limit, so that Raft's turns read no files. */
export function followCpuLimit(jobs: Jobs, readCores = cpuLimit): () => number {
  let cores = readCores();
  jobs.every("the check of the CPU limit", CPU_LIMIT_INTERVAL_MS, () => void (cores = readCores()));
  return () => PAUSE_CPU_MS / cores;
}

export function raftOptions(
  config: Config,
  bootstrap: Configuration,
  limits: () => LogLimits,
): Omit<RaftOptions, "random"> {
  return {
    id: config.name,
    bootstrap,
    heartbeatMs: config.heartbeatMs,
    electionMs: config.electionMs,
    leaseMs: leaseMs(config),
    // If a follower stalls, a ReadIndex round asks the other followers after this delay.
    readHedgeMs: 5,
    // On a fast network, a round ends sooner, and all waiting reads share the next one.
    readOverlapMs: 2,
    // Ticks are infrequent to let an idle node sleep. The extra millisecond keeps a tick from
    // firing just before a heartbeat is due.
    tickMs: config.heartbeatMs + 1,
    // A larger batch may take longer to send than the heartbeat interval, and delay heartbeats.
    appendEntriesMax: 1024,
    appendBytesMax: MIB,
    // Enough to keep a fast network busy. A larger window would only queue data in the follower's
    // socket. Entries that wait for the follower's disk have a higher limit: see raft/leader.ts.
    window: { messages: 64, bytes: 8 * MIB },
    // A turn applies fewer entries if they are slow.
    applyEntriesMax: 1024,
    // Snapshots start much earlier, so the log reaches this size only if they cannot be written.
    logBytesMax: () => limits().bytesMax,
    // About a second of writes. Clients that would wait longer get an error instead.
    unappliedEntriesMax: 20_000,
    unappliedBytesMax: 64 * MIB,
  };
}

/**
 * The duration of the leader's read lease. The leader's clock may run slow by the drift bound while
 * a follower's runs fast, so the lease is shorter than the election timeout by both errors.
 */
function leaseMs({ electionMs, leaseDrift }: Config): number {
  if (leaseDrift === null) return 0;
  return Math.floor((electionMs * (100 - leaseDrift)) / (100 + leaseDrift));
}

export function snapshotLimits(config: Config, limits: () => LogLimits): SnapshotLimits {
  return {
    entries: config.snapshotEntries,
    get logBytes(): number {
      return limits().snapshotBytes;
    },
    isAdaptive: !config.hasSnapshotLimits,
    // Keep recent entries, so that a briefly disconnected follower catches up without a snapshot.
    trailingEntries: Math.floor(config.snapshotEntries / 2),
    liveLoadBytesMax: memoryLimits(config).oldState,
  };
}
