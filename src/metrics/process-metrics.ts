/** What the process uses, with the names that all programs have for it. */
import { readdir } from "node:fs/promises";
import { filesMax } from "../process/descriptors.ts";
import type { Metrics } from "./registry.ts";

export function addProcessMetrics(metrics: Metrics): void {
  const startedAt = Math.round(performance.timeOrigin) / 1_000;
  const files = filesMax();
  metrics.gauge(
    "process_start_time_seconds",
    "The time at which the process started.",
    () => startedAt,
  );
  metrics.gauge("process_resident_memory_bytes", "The size of resident memory.", () =>
    process.memoryUsage.rss(),
  );
  metrics.counter("process_cpu_seconds_total", "The CPU time used.", () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  metrics.gauge("process_max_fds", "The maximum number of open file descriptors.", () =>
    Number.isFinite(files) ? files : null,
  );
  metrics.gauge("process_open_fds", "The number of open file descriptors.", openFiles);
  metrics.gauge("os_fd_used", "The same as process_open_fds.", openFiles);
  metrics.gauge("os_fd_limit", "The same as process_max_fds.", () =>
    Number.isFinite(files) ? files : null,
  );
  metrics.gauge("nodejs_heap_size_used_bytes", "The size of the V8 heap in use.", () => {
    return process.memoryUsage().heapUsed;
  });
}

/** Null: this system does not tell. */
async function openFiles(): Promise<number | null> {
  try {
    return (await readdir("/proc/self/fd")).length;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}
