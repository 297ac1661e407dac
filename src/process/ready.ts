/** Announces that the node serves clients: in the log, and to systemd. */
import { execFile } from "node:child_process";
import { nodeClock } from "../lib/node-clock.ts";
import type { Log } from "./log.ts";

const CHECK_MS = 20;
const NOTIFY_MS = 10_000;

/** Announces it once, as soon as `isReady` holds. Returns how to stop waiting. */
export function announceReady(isReady: () => boolean, log: Pick<Log, "info" | "warn">): () => void {
  const stop = nodeClock.every(CHECK_MS, () => {
    if (!isReady()) return;
    stop();
    // Installers and test harnesses wait for this line of etcd.
    log.info("ready to serve client requests");
    if (process.env["NOTIFY_SOCKET"]) notifySystemd(log);
  });
  return stop;
}

/**
 * Node.js cannot write to a Unix datagram socket, so `systemd-notify` does. Only as root can it
 * send in the name of this process, which is all that systemd accepts by default.
 */
function notifySystemd(log: Pick<Log, "info" | "warn">): void {
  execFile("systemd-notify", ["--ready"], { timeout: NOTIFY_MS }, (error) => {
    if (error !== null) {
      const why =
        error.code === "ENOENT" ? "systemd-notify is not installed" : error.message.trim();
      log.warn(`cannot notify systemd (${why}): set Type=exec in the unit`);
    } else if (process.getuid?.() !== 0) {
      log.info("notified systemd, which needs NotifyAccess=all in the unit to accept that");
    }
  });
}
