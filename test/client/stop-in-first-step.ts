/**
 * Loaded into an example (`node --import`) whose steps of work are plain calls of `sleep`. It
 * prints a line for each step, and pauses the process at the end of the first.
 */
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";

const { setTimeout: sleep } = timers;
let steps = 0;

async function step(delayMs: number | undefined): Promise<void> {
  await sleep(delayMs);
  steps += 1;
  console.log(`step ${steps}`);
  if (steps === 1) process.kill(process.pid, "SIGSTOP");
}

Object.assign(timers, {
  // The client's own calls have options.
  setTimeout: (...args: Parameters<typeof sleep>) =>
    args.length === 1 ? step(args[0]) : sleep(...args),
});
syncBuiltinESMExports();
