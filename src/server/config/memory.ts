/** How a node divides its memory. The parts of `requests` are in src/net/request/memory.ts. */
import { getHeapStatistics } from "node:v8";
import { machineMemoryBytes } from "../process/heap-limit.ts";

const MIB = 1024 * 1024;

/** The memory of a node without data. */
export const BASELINE_MEMORY_BYTES = 40 * MIB;
/** The default quota, as a share of the memory beyond BASELINE_MEMORY_BYTES. */
export const DEFAULT_QUOTA_RATIO = 1 / 4;
export const QUOTA_BYTES_MIN = 4 * MIB;
/** The memory required per allowed connection. One with a pending request uses up to 19 KB. */
const CONNECTION_SHARE_BYTES = 40 * 1024;
const CONNECTIONS_MIN = 1_024;
/** The maximum size of V8's young generation, which cannot hold long-lived data. */
const YOUNG_BYTES = 96 * MIB;

/**
 * The memory available to this process. Leases and requests live in V8's heap, whose limit is the
 * machine's memory unless the operator has set one: see heap-limit.ts.
 */
export function availableBytes(): number {
  const [heap, machine] = [getHeapStatistics().heap_size_limit, machineMemoryBytes()];
  return heap >= machine ? machine : heap - YOUNG_BYTES;
}

/** The memory limit of each consumer, in bytes. With 512 MiB or more, the sum fits in `bytes`. */
export function memoryAllowances(bytes = availableBytes()) {
  const data = Math.max(
    Math.floor((bytes - BASELINE_MEMORY_BYTES) * DEFAULT_QUOTA_RATIO),
    QUOTA_BYTES_MIN,
  );
  const requests = Math.max(Math.min(Math.floor(bytes / 8), 512 * MIB), 80 * MIB);
  return {
    idle: BASELINE_MEMORY_BYTES,
    /** Keys, leases and users: the default quota. */
    data,
    /** History and stored responses. An estimate, because the store enforces their limits. */
    history: data * 0.4,
    /** Requests and responses. The minimum fits a few of the largest. */
    requests,
    /** The commands of in-flight writes, which are copies of their requests. */
    pendingWrites: requests / 4,
    /** Replaced versions that a scheduled backup keeps. It also limits the archive's queue. */
    backup: requests / 2,
    /** The log while a snapshot is written. */
    log: bytes / 4,
    /** The old state, if it stays in memory while a received snapshot loads. */
    oldState: Math.min(bytes / 16, 64 * MIB),
  } as const;
}

/**
 * The maximum number of client connections. Their memory is not among the allowances: at this
 * limit, they can take almost half of `bytes` in addition.
 */
export function maxClientConnections(bytes = availableBytes()): number {
  return Math.max(
    Math.floor((bytes - BASELINE_MEMORY_BYTES) / CONNECTION_SHARE_BYTES),
    CONNECTIONS_MIN,
  );
}
