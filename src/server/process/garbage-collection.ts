/** Starts garbage collections, and measures the memory that they manage. */
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Runs a full garbage collection synchronously. */
export function collectGarbage(): void {
  const gc = exposedGc();
  gc();
  // Another thread frees the byte arrays. The next collection waits for it.
  gc({ type: "minor" });
}

/**
 * Starts a full collection that marks in the background. V8 has no call for that, but under these
 * flags it starts one after any minor collection.
 */
export function startCollection({ shrinksHeap }: { readonly shrinksHeap: boolean }): void {
  const gc = exposedGc();
  const flags = ["stress-incremental-marking", ...(shrinksHeap ? ["optimize-for-size"] : [])];
  for (const flag of flags) setFlagsFromString(`--${flag}`);
  gc({ type: "minor" });
  for (const flag of flags) setFlagsFromString(`--no-${flag}`);
}

function exposedGc(): (options?: { readonly type: "minor" }) => void {
  setFlagsFromString("--expose-gc");
  // The collections only save memory, so a Node.js that hides the function gets none.
  return runInNewContext("globalThis.gc ?? (() => {})") as () => void;
}

/** The memory of all objects and byte arrays, including garbage. */
export function allocatedBytes(): number {
  const heap = getHeapStatistics();
  return heap.used_heap_size + heap.external_memory;
}
