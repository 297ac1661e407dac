/** Measures the live memory of this process. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
/** Collects all garbage now. */
export const collect = runInNewContext("gc") as () => void;

/** Heap and external memory in bytes, after garbage collection. */
export function memoryInUse(): number {
  collect();
  // Collects twice, because unreachable buffers may be freed only by the second collection.
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
