/** The production clock, based on the Node.js event loop. */
import type { Clock, Millis, Runtime } from "./clock.ts";
import { uptimeMs } from "./system.nodejs.ts";

/**
 * After a pause (SIGSTOP, a long garbage collection), libuv runs due timers before it reads
 * sockets. An election timer would then fire while heartbeats wait unread. So `every` lets one poll
 * phase pass between the timer and its callback.
 */
export const nodeClock: Clock & Runtime = {
  now() {
    return performance.now() as Millis;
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

  every(ms, run) {
    let due: NodeJS.Immediate | null = null;
    const timer = setInterval(() => {
      due ??= setImmediate(() => {
        due = null;
        run();
      });
    }, ms);
    return () => {
      clearInterval(timer);
      if (due !== null) clearImmediate(due);
      due = null;
    };
  },

  labelWork() {},
};
