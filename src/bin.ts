#!/usr/bin/env node
/** The installed command `quorate`: loads the program where Node.js is new enough for it. */

try {
  await import("./client/node-version.ts");
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exit(1);
}
// Before the program is loaded, as the process may start again.
(await import("./process/heap-limit.ts")).ensureHeapLimit();
(await import("./process/compile-cache.ts")).useCompileCache();
await import("./main.ts");
