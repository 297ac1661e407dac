/** How much memory this process really needs. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
/** Collects all garbage now. */
export const collect = runInNewContext("gc") as () => void;

/** In bytes, without garbage. */
export function memoryInUse(): number {
  collect();
  // Buffers that the first call found to be garbage are freed by the second at the latest.
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
