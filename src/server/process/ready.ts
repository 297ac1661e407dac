/** Announces that the node serves clients: in the log, and to systemd. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Log } from "./log.ts";

const CHECK_MS = 20;
const NOTIFY_MS = 10_000;

/** Announces readiness once, as soon as `isReady` returns true. */
export function announceReady(
  isReady: () => boolean,
  clientUrl: string,
  { log, jobs }: { readonly log: Log; readonly jobs: Jobs },
): void {
  const job = jobs.every("the wait for readiness", CHECK_MS, () => {
    if (!isReady()) return;
    job.cancel();
    // etcd's log line, which installers and test harnesses wait for. Testcontainers waits for
    // the status, which etcd logs in another line.
    log.info({ status: "SERVING", client_url: clientUrl }, "ready to serve client requests");
    notifySystemd("serving", log);
  });
}

/**
 * Tells systemd that startup is complete although the node still waits for other members. Otherwise
 * `systemctl restart` would block an operator who restarts the members one by one.
 */
export function announceWaiting(what: string, log: Pick<Log, "info" | "warn">): void {
  notifySystemd(`waiting for ${what}`, log);
}

/** Notifications are sent in order, so that systemd ends up with the latest status. */
let notified = Promise.resolve();
let hasAdvised = false;

/**
 * Runs `systemd-notify`, because Node.js cannot write to a Unix datagram socket. By default,
 * systemd accepts notifications only from the main pid, which the tool can claim only as root.
 */
function notifySystemd(status: string, log: Pick<Log, "info" | "warn">): void {
  if (!process.env["NOTIFY_SOCKET"]) return;
  const notify = async (): Promise<void> => {
    const args = ["--ready", `--status=${status}`];
    try {
      await promisify(execFile)("systemd-notify", args, { timeout: NOTIFY_MS });
      if (process.getuid?.() === 0 || hasAdvised) return;
      hasAdvised = true;
      log.info("notified systemd, which needs NotifyAccess=all in the unit to accept that");
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const why = code === "ENOENT" ? "systemd-notify is not installed" : message.trim();
      log.warn(`cannot notify systemd (${why}): set Type=exec in the unit`);
    }
  };
  notified = notified.then(notify);
}
