/**
 * Optimizing undici's HTTP parser, which is WebAssembly, costs more time and memory than it saves.
 * With this flag, V8 optimizes only function 0 of a module. That is the loop of crc32c-reducer.ts,
 * which would otherwise take almost twice the time.
 */
export const OPTIMIZES_ONLY_CRC = "--wasm-tier-up-filter=0";
