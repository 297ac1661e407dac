/** The production clock, based on the Node.js event loop. */
import type { Clock, Millis, Runtime } from "./clock.ts";
import { unlessRefused, uptimeMs } from "./system.nodejs.ts";

export const nodeClock: Clock & Runtime = {
  now() {
    return performance.now() as Millis;
  },

  /** In a sandbox that refuses the call, all time counts. */
  cpuTime() {
    const usage = unlessRefused(() => process.cpuUsage());
    return usage === null ? performance.now() : (usage.user + usage.system) / 1_000;
  },

  nowWithSuspend: uptimeMs,

  after(ms, run) {
    // `ms` can be negative if a deadline passed while the process was paused.
    const timer = setTimeout(run, Math.max(0, ms));
    return () => clearTimeout(timer);
  },

  /** Immediates run after the poll phase, so pending socket data is delivered first. */
  defer(run) {
    setImmediate(run);
  },

  labelWork() {},
};
