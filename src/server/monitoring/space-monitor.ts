/** Warns the operator when memory or disk space runs out. */
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { KvService, StoreStatus } from "../../service/kv-service.ts";
import { type ChildUsage, totalOf } from "../../core/kv/mvcc/usage.ts";
import { quotedName } from "../../service/auth/names.ts";
import { isQuotaNearlyFull, spaceWarning } from "../../service/space/space-warning.ts";
import { HEADROOM_CHECK_INTERVAL_MS, type Headroom } from "../../core/storage/headroom.ts";
import type { EventLog } from "./event-log.ts";
import type { Log } from "../process/log.ts";
import { throttled } from "../process/throttle.ts";

/** The minimum interval between two warnings. */
const WARNING_INTERVAL_MS = 60_000;
/** A key with a TTL takes a larger share than this of what it counts together with its lease. */
const KEYS_SHARE_MIN = 0.1;
const MIB = 1024 * 1024;

export interface WatchedSpace {
  readonly opened: { readonly headroom: Headroom };
  /** Provides the storage usage of the whole cluster. */
  readonly service: Pick<KvService, "storeStatus" | "space">;
}

export interface WatchSpaceOptions {
  readonly log: Log;
  readonly jobs: Jobs;
  readonly monitoring: { readonly eventLog: EventLog };
}

/** Checks the free space once a second. */
export function watchSpace(
  { opened, service }: WatchedSpace,
  { log, monitoring, jobs }: WatchSpaceOptions,
): void {
  const { headroom } = opened;
  const { eventLog } = monitoring;
  const warn = (line: string) => log.warn(line);
  // Throttle separately, so that a cluster warning never delays a warning about the local disk.
  const warnOfNode = throttled(warn, WARNING_INTERVAL_MS);
  const warnOfCluster = throttled((line: string, namesPrefixes: boolean) => {
    if (!namesPrefixes) return warn(line);
    // Only the log gets key names, because the same warning is also in the public health checks.
    void service.space.largest().then((largest) => warn(line + largestMessage(largest)));
  }, WARNING_INTERVAL_MS);
  const warnOfPrefix = throttled(warn, WARNING_INTERVAL_MS);
  let wasLow = false;
  jobs.every("the free space check", HEADROOM_CHECK_INTERVAL_MS, () => {
    const { space } = service;
    if (space.lastRefusal !== null) warnOfPrefix(`a write was refused: ${space.lastRefusal}`);
    space.lastRefusal = null;
    headroom.check();
    const { isLow } = headroom;
    if (isLow !== wasLow) {
      eventLog.add(isLow ? "the disk is nearly full" : "the disk has enough free space");
    }
    wasLow = isLow;
    if (isLow) return warnOfNode(lowDiskWarning(headroom));
    const status = service.storeStatus();
    const line = spaceWarning(status);
    if (line !== null) warnOfCluster(line, isQuotaNearlyFull(status) && doKeysMatter(status));
  });
}

/** Whether deleting a prefix could free a useful part of the quota. */
function doKeysMatter({ usedBytes, usedParts: { keys, history } }: StoreStatus): boolean {
  return keys + history >= usedBytes * KEYS_SHARE_MIN;
}

function largestMessage(largest: readonly ChildUsage[]): string {
  const names = largest.map((each) => `${quotedName(each.prefix)} (${totalOf(each)} bytes)`);
  return names.length === 0 ? "" : `. The largest prefixes are ${names.join(", ")}: see quorate du`;
}

/** Logs that a write waits for free disk space. */
export function warnOfFullDisk(log: Log): (what: string) => void {
  return throttled((what: string) => log.warn(what), WARNING_INTERVAL_MS);
}

function lowDiskWarning({ space: { free }, needed }: Headroom): string {
  return (
    `this node's disk or its --disk-quota-bytes is nearly used up: ${mib(free)} MiB are free, ` +
    `and ${mib(needed)} MiB are needed for the log and the next snapshot. Writes that add data ` +
    "are refused unless a majority has space: free space on this disk, or raise that quota. " +
    "Deleting keys helps only until the disk is full"
  );
}

function mib(bytes: number): number {
  return Math.ceil(bytes / MIB);
}
