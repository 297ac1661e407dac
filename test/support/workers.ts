/** How many test files run at once. */
import { availableParallelism, totalmem } from "node:os";

/** Each worker needs its own range of ports: see ports.ts. */
const WORKERS_MAX = 12;
const CORES = availableParallelism();
const MEMORY_GIB = Math.min(totalmem(), process.constrainedMemory() || Infinity) / 2 ** 30;

/** Many tests wait for elections and timeouts, so even a small machine runs three workers. */
function workersFor(each: { readonly cores: number; readonly gib: number }): number {
  const fitting = Math.floor(Math.min(CORES / each.cores, MEMORY_GIB / each.gib));
  return Math.max(3, Math.min(fitting, WORKERS_MAX));
}

export const FAST_WORKERS = workersFor({ cores: 1, gib: 1.5 });
/** An end-to-end test runs several nodes, a browser or containers. */
export const E2E_WORKERS = workersFor({ cores: 2, gib: 4 });
