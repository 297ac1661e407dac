/** The standard process metrics of Prometheus clients. */
import { readdir } from "node:fs/promises";
import { getHeapStatistics } from "node:v8";
import { residentBytes, unlessRefused } from "../../lib/system.nodejs.ts";
import { counter, gauge, type MetricTable } from "./registry.ts";

interface ProcessLimits {
  readonly filesMax: number;
}

export const PROCESS_METRICS: MetricTable<ProcessLimits> = {
  process_start_time_seconds: gauge(
    "The time at which the process started.",
    () => Math.round(performance.timeOrigin) / 1_000,
  ),
  process_resident_memory_bytes: gauge("The size of resident memory.", residentBytes),
  process_cpu_seconds_total: counter("The CPU time used.", () => unlessRefused(cpuSeconds)),
  process_max_fds: gauge("The maximum number of open file descriptors.", fileLimit),
  process_open_fds: gauge("The number of open file descriptors.", openFiles),
  os_fd_used: gauge("The same as process_open_fds.", openFiles),
  os_fd_limit: gauge("The same as process_max_fds.", fileLimit),
  nodejs_heap_size_used_bytes: gauge(
    "The size of the V8 heap in use.",
    () => getHeapStatistics().used_heap_size,
  ),
};

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

function fileLimit({ filesMax }: ProcessLimits): number | null {
  return Number.isFinite(filesMax) ? filesMax : null;
}

/** Returns null if /proc cannot be read. */
async function openFiles(): Promise<number | null> {
  return (await readdir("/proc/self/fd").catch(() => null))?.length ?? null;
}
