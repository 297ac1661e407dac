/** Prepares the process when it is imported. Every entry point does that before anything else. */
import { ensureHeapLimit, isSingleExecutable } from "./heap-limit.ts";
import { exitCodeOf, hasAction } from "./signals.ts";

/** The kernel drops a signal that the first process of a container does not handle. */
const DROPPED_STOPS = process.pid === 1 ? (["SIGINT", "SIGTERM"] as const) : [];

refuseDebugger();
ensureHeapLimit(exitIfStopWasDropped);
exitIfStopWasDropped();
// Listeners run in the event loop, so these would lose a signal if they preceded the `execve`.
for (const name of DROPPED_STOPS) {
  process.on(name, () => {
    if (process.listenerCount(name) === 1) process.exit(exitCodeOf(name));
  });
}

/** Without a listener, SIGUSR1 makes Node.js open its debugger. It may have done so already. */
function refuseDebugger(): void {
  process.on("SIGUSR1", () => {});
  const variable = isSingleExecutable() ? "" : process.env["NODE_OPTIONS"];
  const options = [...process.execArgv, variable].join(" ");
  if (!process.features.inspector || /--inspect(?!-port)/.test(options)) return;
  const inspector = process.getBuiltinModule("node:inspector");
  if (inspector.url() !== undefined) inspector.close();
}

/**
 * Node.js starts with a handler for each of the two signals, which removes itself and raises the
 * signal again. So if one handler is missing, its signal has arrived.
 */
function exitIfStopWasDropped(): void {
  const unhandled = DROPPED_STOPS.filter((name) => !hasAction("self", name, "catch"));
  // Both seem to be missing if /proc cannot be read.
  if (unhandled.length === DROPPED_STOPS.length) return;
  if (unhandled[0] !== undefined) process.exit(exitCodeOf(unhandled[0]));
}
