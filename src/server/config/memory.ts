/**
 * How a node divides its memory. The parts of `requests` are in src/net/request/memory.ts.
 *
 * No part covers the kernel's socket buffers, although a memory limit under cgroup v2 counts them.
 * Many stalled watches therefore need more memory, or a lower `--client-connections`.
 */
import { getHeapStatistics } from "node:v8";
import { machineMemoryBytes } from "../process/heap-limit.ts";
import type { Config } from "./config.ts";
import { flagOf } from "./settings.ts";
import { portsWithTls } from "./tls-settings.ts";

const MIB = 1024 * 1024;

/** Less memory is divided as if it were this much, because smaller allowances would not work. */
const DIVIDED_BYTES_MIN = 128 * MIB;
/** The memory of a node without data, apart from mapped files, which the kernel can reclaim. */
const IDLE_BYTES = 52 * MIB;
/** The memory that earns no quota. Raising it would put full clusters over their quota. */
export const QUOTA_OFFSET_BYTES = 40 * MIB;
/** The default quota, as a share of the memory beyond QUOTA_OFFSET_BYTES. */
export const DEFAULT_QUOTA_RATIO = 1 / 4;
export const QUOTA_BYTES_MIN = 4 * MIB;
/** Each watcher has its own connection, and there may be 10,000. */
export const DEFAULT_CONNECTIONS_MAX = 12_288;
/** The memory of a connection with a pending request, as measured with 2,000 watches. */
const CONNECTION_BYTES = { plain: 25 * 1024, tls: 75 * 1024 } as const;
/** The maximum size of V8's young generation, which cannot hold long-lived data. */
const YOUNG_BYTES = 96 * MIB;
const RESULTS_BYTES_MAX = 32 * MIB;
const OLD_STATE_BYTES_MAX = 64 * MIB;
const LIMIT_SETTINGS = [
  "clientConnections",
  "requestMemoryBytes",
  "logMemoryBytes",
  "backupMemoryBytes",
] as const;

/**
 * The memory available to this process. Leases and requests live in V8's heap, whose limit is the
 * machine's memory unless the operator has set one: see heap-limit.ts.
 */
export function availableBytes(): number {
  const [heap, machine] = [getHeapStatistics().heap_size_limit, machineMemoryBytes()];
  return heap >= machine ? machine : heap - YOUNG_BYTES;
}

/** The default quota: the memory for keys, leases and users. */
export function defaultQuotaBytes(bytes = availableBytes()): number {
  return Math.max(Math.floor((bytes - QUOTA_OFFSET_BYTES) * DEFAULT_QUOTA_RATIO), QUOTA_BYTES_MIN);
}

/**
 * The default limit of each consumer, in bytes. Each takes at most a share of what those before it
 * have left, so the sum fits.
 */
export function memoryAllowances(available = availableBytes()) {
  const bytes = Math.max(available, DIVIDED_BYTES_MIN);
  let left = bytes;
  const take = (wanted: number, shareMax = 1): number => {
    const taken = Math.floor(Math.min(wanted, left * shareMax));
    left -= taken;
    return taken;
  };
  const data = defaultQuotaBytes(bytes);
  const requests = Math.min(bytes / 8, 512 * MIB);
  return {
    idle: take(IDLE_BYTES),
    data: take(data),
    /** History and stored responses. An estimate, because the store enforces their limits. */
    history: take(data * 0.4),
    /** What V8 has not yet collected: see process/free-memory.ts. */
    garbage: take(4 * MIB + bytes / 16),
    /** Requests and responses. */
    requests: take(requests, 1 / 3),
    /** The commands of in-flight writes, which are copies of their requests. */
    pendingWrites: take(requests / 4, 1 / 8),
    connections: take(DEFAULT_CONNECTIONS_MAX * CONNECTION_BYTES.plain, 1 / 2),
    /** The log while a snapshot is written. */
    log: take(bytes / 4, 2 / 3),
    /** Replaced versions that a scheduled backup keeps. It also limits the archive's cache. */
    backup: take(requests / 2, 1 / 2),
    /** The results of recent entries, for the writes that this node has forwarded. */
    results: take(RESULTS_BYTES_MAX, 2 / 3),
    /** The old state, if it stays in memory while a received snapshot loads. */
    oldState: take(OLD_STATE_BYTES_MAX, 1 / 2),
    /** Connections also get most of the rest, which they need with TLS. */
    moreConnections: take(left, 7 / 8),
  } as const;
}

export function maxClientConnections(hasTls: boolean, bytes = availableBytes()): number {
  const { connections, moreConnections } = memoryAllowances(bytes);
  return Math.floor((connections + moreConnections) / CONNECTION_BYTES[hasTls ? "tls" : "plain"]);
}

type MemoryPart = "requests" | "pendingWrites" | "log" | "results" | "oldState" | "backup";

/** The limits in effect. Allowances without a setting grow with the one that they serve. */
export function memoryLimits(
  config: Config,
  bytes = availableBytes(),
): Record<MemoryPart | "clientConnections", number> {
  const usual = memoryAllowances(bytes);
  const fitting = maxClientConnections(portsWithTls(config).clients, bytes);
  const requests = config.requestMemoryBytes ?? usual.requests;
  const log = config.logMemoryBytes ?? usual.log;
  const moreRequests = Math.max(requests - usual.requests, 0);
  const moreLog = Math.max(log - usual.log, 0);
  return {
    clientConnections: config.clientConnections ?? Math.min(fitting, DEFAULT_CONNECTIONS_MAX),
    requests,
    pendingWrites: usual.pendingWrites + moreRequests / 4,
    log,
    results: Math.min(usual.results + moreLog, RESULTS_BYTES_MAX),
    oldState: Math.min(usual.oldState + moreLog / 2, OLD_STATE_BYTES_MAX),
    backup: config.backupMemoryBytes ?? usual.backup,
  };
}

/** A warning if the limits that the operator has set do not fit beside the other allowances. */
export function raisedLimitsWarning(config: Config, bytes = availableBytes()): string | null {
  const { clientConnections, ...parts } = memoryLimits(config, bytes);
  const usual = memoryAllowances(bytes);
  const kind = portsWithTls(config).clients ? "tls" : "plain";
  const connections = clientConnections * CONNECTION_BYTES[kind];
  const sum = (all: Record<string, number>): number => Object.values(all).reduce((a, b) => a + b);
  const excess = sum({ ...usual, ...parts, connections, moreConnections: 0 }) - sum(usual);
  if (excess <= 0) return null;
  const flags = LIMIT_SETTINGS.filter((key) => config[key] !== null).map(flagOf);
  return (
    `--${flags.join(", --")} may need ${Math.ceil(excess / MIB)} MiB more memory than this ` +
    "node has: it can run out of memory if it reaches its quota and its other limits together"
  );
}
