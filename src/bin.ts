#!/usr/bin/env node
/** The installed `quorate` command: checks the Node.js version, and then loads the program. */

try {
  await import("./client/nodejs-version.ts");
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exit(1);
}
// Runs before the program is loaded, because it may re-execute the process.
await import("./server/process/launch.ts");
(await import("./server/process/compile-cache.ts")).useCompileCache();
await import("./main.ts");
