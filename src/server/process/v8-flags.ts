/**
 * Tunes V8's garbage collector for a large heap that changes slowly.
 *
 * A full collection visits every object, and a gigabyte of state has millions. By default, V8
 * starts one after every 64 MB of new byte arrays, and runs a step of up to 10 ms for each further
 * 128 KB. A backup allocates over a gigabyte of byte arrays, so these steps would block the event
 * loop. V8 14.8 counts byte arrays toward the global limit instead. Older versions need a flag for
 * that.
 *
 * The compilers keep their thresholds. Optimizing earlier costs a restarted node a quarter more CPU
 * time, which competes with its requests.
 *
 * V8 plans to mark any heap in 500 ms, and has no option for this schedule. If its helper threads
 * fall behind, the main thread does the marking, and requests queue.
 */
import { constants, type PerformanceNodeEntry, PerformanceObserver } from "node:perf_hooks";
import { getHeapStatistics, type HeapInfo, setFlagsFromString } from "node:v8";
import { isOlderVersion } from "../../lib/version.ts";
import { OPTIMIZES_ONLY_CRC } from "../../lib/wasm-flag.ts";

/**
 * How much the heap may grow before the next full collection. With V8's default, a node with 1 GB
 * of state used 3.4 GB, half of which was unreachable byte arrays.
 */
const HEAP_GROWTH = 0.2;
/** Byte arrays get a smaller growth factor, as their size does not make a collection slower. */
const EXTERNAL_GROWTH = 0.12;
/**
 * A small heap may grow by this share of V8's limit, up to the size below. With 20 % growth, a 100
 * MB heap was collected twice a second under load, which took a quarter of the CPU time.
 */
const GROWTH_SHARE = 1 / 32;
const SMALL_GROWTH_BYTES_MAX = 96 * 1024 * 1024;
const ACCOUNTED = "--external-memory-accounted-in-global-limit";
/**
 * An idle node has no live requests, so a collection would drop their hidden classes, and with them
 * the optimized code. V8 ignores this flag when it shrinks the heap.
 */
const KEEPS_CLASSES = "--retain-maps-for-n-gc=100";
/** V8 shrinks an idle heap after 8 seconds. This makes it wait as long as idle-collector.ts. */
const SHRINKS_LATE = "--memory-reducer-delay-ms=60000";
/**
 * Node.js 22 to 26 can crash if a collection starts during a fast API call. Writing a string to a
 * Buffer is such a call, and allocates memory to flatten the string.
 */
const NO_FAST_API_CALLS = "--no-turbo-fast-api-calls";

interface Collection extends PerformanceNodeEntry {
  readonly detail: { readonly kind: number };
}

type Heap = Pick<HeapInfo, "used_heap_size" | "external_memory" | "heap_size_limit">;

/** The flags for a version of V8, such as `14.6.202.34-node.34`. */
export function gcFlags(version: string, heap: Heap): readonly string[] {
  // Older versions have a separate limit for byte arrays.
  const external = isOlderVersion(version, "13.6.0") ? 0 : heap.external_memory;
  const used = heap.used_heap_size;
  const bytesMin = Math.min(heap.heap_size_limit * GROWTH_SHARE, SMALL_GROWTH_BYTES_MAX);
  const bytes = Math.max(used * HEAP_GROWTH + external * EXTERNAL_GROWTH, bytesMin);
  const growth = (share: number) => `--heap-growing-percent=${Math.round(100 * share)}`;
  if (isOlderVersion(version, "13.6.0") || !isOlderVersion(version, "14.8.0")) {
    return [growth(bytes / (used + external))];
  }
  if (isOlderVersion(version, "14.6.0")) return [growth(bytes / (used + external)), ACCOUNTED];
  // With one percentage for both, a small heap beside large values would get only a few megabytes.
  const heapBytes = Math.max(used * HEAP_GROWTH, Math.min(bytes / 2, bytesMin));
  const factor = 1 + (bytes - heapBytes) / Math.max(external, 1);
  const externalGrowth = `--external-memory-max-growing-factor=${factor.toFixed(2)}`;
  return [growth(heapBytes / used), ACCOUNTED, externalGrowth];
}

/**
 * V8 allocates directly in the old generation where objects have tended to survive. That helps
 * while a node loads its data. Later, one burst could make V8 allocate the objects of all further
 * requests there too. That causes more full collections.
 */
export function stopPretenuring(): void {
  setFlagsFromString("--no-allocation-site-pretenuring");
}

/** Sets the flags of this process, now and after each full collection. */
export function setV8Flags(): void {
  const set = () => {
    for (const flag of gcFlags(process.versions.v8, getHeapStatistics())) setFlagsFromString(flag);
  };
  set();
  setFlagsFromString(KEEPS_CLASSES);
  setFlagsFromString(NO_FAST_API_CALLS);
  setFlagsFromString(OPTIMIZES_ONLY_CRC);
  if (!isOlderVersion(process.versions.v8, "14.6.0")) setFlagsFromString(SHRINKS_LATE);
  const observer = new PerformanceObserver((list) => {
    const kinds = (list.getEntries() as Collection[]).map(({ detail }) => detail.kind);
    if (kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) set();
  });
  observer.observe({ entryTypes: ["gc"] });
}
