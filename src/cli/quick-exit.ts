/** Lets a client command exit sooner. */
import { OPTIMIZES_ONLY_CRC } from "../lib/wasm-flag.ts";

/**
 * Keeps V8 from optimizing undici's HTTP parser, because the exit would wait for that compiler.
 *
 * Call this after the command has imported all code that a node loads too. Under a changed flag, V8
 * rejects a module's compile cache and replaces it, which would slow the next start of a node.
 */
export function prepareQuickExit(): void {
  process.getBuiltinModule("node:v8").setFlagsFromString(OPTIMIZES_ONLY_CRC);
}
