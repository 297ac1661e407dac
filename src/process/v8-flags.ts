/**
 * Flags of V8, for a process that keeps much memory and replaces little of it.
 *
 * A full collection visits every object, and a state of a gigabyte has millions. By default, V8
 * starts one after every 64 MB of new byte arrays, and does a step of up to 10 ms for each 128 KB
 * more. A backup makes more than a gigabyte of byte arrays, and many steps came in one turn of the
 * event loop: 130 ms. V8 14.8 counts byte arrays as all other memory. Older versions need a flag.
 */
import { constants, type PerformanceNodeEntry, PerformanceObserver } from "node:perf_hooks";
import { getHeapStatistics, type HeapInfo, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/**
 * How much the heap may grow until the next full collection. With the default of V8, a node with a
 * gigabyte of state took 3.4 GB, and half of it were byte arrays that nobody needed any more.
 */
const HEAP_GROWTH = 0.2;
/** Byte arrays may grow by less, as their size adds nothing to the time of a collection. */
const EXTERNAL_GROWTH = 0.12;
/**
 * A small heap may grow by this part of V8's limit, up to this size. With 20 percent, a node with
 * 100 MB collected twice a second under load, and that was a quarter of its processor time.
 */
const GROWTH_SHARE = 1 / 32;
const SMALL_GROWTH_BYTES_MAX = 96 * 1024 * 1024;

interface Collection extends PerformanceNodeEntry {
  readonly detail: { readonly kind: number };
}

type Heap = Pick<HeapInfo, "used_heap_size" | "external_memory" | "heap_size_limit">;

/** The flags for a version of V8, such as `14.6.202.34-node.34`. */
export function gcFlags(version: string, heap: Heap): readonly string[] {
  // Older versions cannot count byte arrays as other memory, and limit them separately.
  const external = isAtLeast(version, 13, 6) ? heap.external_memory : 0;
  const bytes = Math.max(
    heap.used_heap_size * HEAP_GROWTH + external * EXTERNAL_GROWTH,
    Math.min(heap.heap_size_limit * GROWTH_SHARE, SMALL_GROWTH_BYTES_MAX),
  );
  const percent = Math.round((100 * bytes) / (heap.used_heap_size + external));
  const growth = `--heap-growing-percent=${percent}`;
  const needsFlag = isAtLeast(version, 13, 6) && !isAtLeast(version, 14, 8);
  return needsFlag ? [growth, "--external-memory-accounted-in-global-limit"] : [growth];
}

/**
 * Most of a node's code runs once for each batch, and gains less from V8's slowest compiler than
 * the compilation costs. So it waits for hotter code, where Node.js enables the middle compiler.
 */
export function compilerFlags(version: string): readonly string[] {
  return isAtLeast(version, 13, 6) ? ["--invocation-count-for-turbofan=20000"] : [];
}

function isAtLeast(version: string, major: number, minor: number): boolean {
  const [ownMajor = 0, ownMinor = 0] = version.split(".").map(Number);
  return ownMajor > major || (ownMajor === major && ownMinor >= minor);
}

/** Frees all memory that is not in use, at once. */
export function collectGarbage(): void {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
}

/** Sets the flags of this process, now and after each full collection. */
export function setV8Flags(): void {
  for (const flag of compilerFlags(process.versions.v8)) setFlagsFromString(flag);
  const set = () => {
    for (const flag of gcFlags(process.versions.v8, getHeapStatistics())) setFlagsFromString(flag);
  };
  set();
  const observer = new PerformanceObserver((list) => {
    const kinds = (list.getEntries() as Collection[]).map(({ detail }) => detail.kind);
    if (kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) set();
  });
  observer.observe({ entryTypes: ["gc"] });
}
