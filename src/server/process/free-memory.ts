/**
 * Measures the free memory, and collects garbage before it runs out. V8 does not know the limit,
 * and large writes leave tens of megabytes of byte arrays while it marks in the background.
 */
import { readSystemFile } from "../../lib/system.nodejs.ts";
import { machineMemoryBytes } from "./heap-limit.ts";
import { allocatedBytes, collectGarbage } from "./garbage-collection.ts";

/** What a node can allocate between two checks: several copies of the largest request. */
const BURST_BYTES = 60 * 1024 * 1024;

/** Mapped files count as free, because the kernel can reclaim them. */
function freeBytes(): number {
  const kib = /^RssAnon:\s*(\d+)/m.exec(readSystemFile("/proc/self/status"))?.[1];
  return machineMemoryBytes() - (kib === undefined ? allocatedBytes() : 1024 * Number(kib));
}

export interface FreeMemory {
  /** Call this often during work. A collection stops the node, so it runs only near the limit. */
  readonly check: () => void;
  /** Whether `bytes` are free beside the allowance for garbage, if necessary after a collection. */
  readonly has: (bytes: number) => boolean;
}

export function freeMemory(
  garbageBytes: number,
  memory = { allocatedBytes, freeBytes, collectGarbage },
): FreeMemory {
  // Reading V8's statistics delays a request, and a large allowance has room for several bursts.
  const callsPerCheck = Math.max(1, Math.floor(garbageBytes / 2 / BURST_BYTES));
  let calls = 0;
  let lowestBytes = 0;
  const has = (bytes: number): boolean => {
    const isFree = (): boolean => memory.freeBytes() >= bytes + garbageBytes;
    if (isFree()) return true;
    memory.collectGarbage();
    return isFree();
  };
  const check = (): void => {
    calls = (calls + 1) % callsPerCheck;
    if (calls !== 0) return;
    const bytes = memory.allocatedBytes();
    lowestBytes = Math.min(lowestBytes, bytes);
    // A node whose memory is all in use would otherwise collect at every check.
    if (bytes - lowestBytes < garbageBytes / 2) return;
    has(BURST_BYTES);
    lowestBytes = memory.allocatedBytes();
  };
  return { check, has };
}
