/** Calls into the system that a node or a command can do without. */
import { readFileSync } from "node:fs";
import { uptime } from "node:os";
import { join } from "node:path";

/**
 * Returns null if the call fails. A sandbox can refuse any call, and those that read /proc also
 * fail while the process has no free file descriptor.
 */
export function unlessRefused<T>(call: () => T): T | null {
  try {
    return call();
  } catch {
    return null;
  }
}

/** Returns the text of a file in /proc or /sys, or "" if it cannot be read. */
export function readSystemFile(path: string): string {
  return unlessRefused(() => readFileSync(path, "utf8")) ?? "";
}

/**
 * Returns a function that reads a file in this process's control group and in each of its parents.
 * `controller` selects a hierarchy of cgroup v1, and "" that of v2.
 */
export function cgroupReader(
  read = readSystemFile,
): (controller: string, file: string) => string[] {
  const groups = read("/proc/self/cgroup");
  return (controller, file) => {
    const line = new RegExp(`^\\d+:(?:\\w+,)*${controller}(?:,\\w+)*:(.*)`, "m");
    const names = line.exec(groups)?.[1]?.split("/") ?? [];
    const mount = join("/sys/fs/cgroup", controller);
    return names.map((_, at) => read(join(mount, ...names.slice(0, at + 1), file)));
  };
}

/** The lowest CPU limit of the control groups in cores, or Infinity if there is none. */
export function cpuLimit(read = readSystemFile): number {
  const inGroups = cgroupReader(read);
  const periods = inGroups("cpu", "cpu.cfs_period_us");
  const quotas = inGroups("cpu", "cpu.cfs_quota_us");
  const limits = [
    ...quotas.map((quota, at) => [quota, periods[at]]),
    ...inGroups("", "cpu.max").map((text) => text.split(" ")),
  ].map(([quota, period]) => Number(quota) / Number(period));
  return Math.min(...limits.filter((cores) => cores > 0));
}

/** What the clock below adds to each of its sources. The first is unknown until it can be read. */
let uptimeOffsetMs: number | undefined;
let wallOffsetMs = -Date.now();

/**
 * A clock that runs during a suspend. Where the uptime is refused, it follows the wall clock. It
 * does not jump when its source changes.
 */
export function uptimeMs(): number {
  const seconds = unlessRefused(uptime);
  const wallMs = Date.now();
  if (seconds !== null) {
    uptimeOffsetMs ??= wallMs + wallOffsetMs - seconds * 1_000;
    wallOffsetMs = seconds * 1_000 + uptimeOffsetMs - wallMs;
  }
  return wallMs + wallOffsetMs;
}

/** The resident memory of this process, or null if the system does not tell. */
export function residentBytes(): number | null {
  return unlessRefused(() => process.memoryUsage.rss());
}
