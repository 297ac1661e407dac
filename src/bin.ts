/** The entry point of the bundle: checks the Node.js version, and then loads the program. */

// The bundle is CommonJS, which has no top-level await.
void import("./client/nodejs-version.ts").then(loadProgram, (error: Error) => {
  process.stderr.write(`${error.message}\n`);
  process.exit(1);
});

async function loadProgram(): Promise<void> {
  // Runs before the program is loaded, because it may re-execute the process.
  await import("./server/process/launch.ts");
  (await import("./server/process/compile-cache.ts")).useCompileCache();
  await import("./main.ts");
}
