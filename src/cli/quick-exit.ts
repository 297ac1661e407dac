/** Lets a command that sends a single request exit sooner. */

/**
 * Keeps V8 from optimizing undici's HTTP parser, because the exit would wait for that compiler.
 *
 * Call this only if the command imports nothing afterwards. Under a changed flag, V8 rejects a
 * module's compile cache and replaces it, which also slows the next start of a node.
 */
export function prepareQuickExit(): void {
  // v8-flags.ts sets the same flag for a node, but importing it would load the whole server.
  process.getBuiltinModule("node:v8").setFlagsFromString("--wasm-tier-up-filter=0");
}
