/** Limits the CPU time of processes as a container runtime does, with cgroups of version 1 or 2. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The default of the kernel and of Kubernetes. */
const PERIOD_US = 100_000;
const IS_V2 = existsSync("/sys/fs/cgroup/cgroup.controllers");
const ROOT = IS_V2 ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu";
const QUOTA_FILE = IS_V2 ? "cpu.max" : "cpu.cfs_quota_us";
/** The line of `/proc/<pid>/cgroup` for the hierarchy with the CPU controller. */
const OWN_GROUP = IS_V2 ? /^0::(.*)$/m : /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m;

/** Gives each child process its own limit while `work` runs, and removes the groups afterwards. */
export async function withCpuLimit(
  { pids, cores }: { readonly pids: readonly number[]; readonly cores: number },
  work: () => Promise<void>,
): Promise<void> {
  const home = join(ROOT, OWN_GROUP.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1] ?? "");
  const groups: string[] = [];
  const release = (): void => {
    for (const group of groups.splice(0)) {
      for (const pid of readFileSync(join(group, "cgroup.procs"), "utf8").match(/\d+/g) ?? []) {
        writeFileSync(join(home, "cgroup.procs"), pid);
      }
      rmdirSync(group);
    }
  };
  process.once("exit", release);
  try {
    for (const pid of pids) {
      const group = join(ROOT, `quorate-drill-${pid}`);
      mkdirSync(group);
      groups.push(group);
      writeFileSync(join(group, QUOTA_FILE), String(Math.round(cores * PERIOD_US)));
      writeFileSync(join(group, "cgroup.procs"), String(pid));
    }
    await work();
  } finally {
    process.off("exit", release);
    release();
  }
}

/** Returns why this machine cannot limit CPU time, or null if it can. */
export function cpuLimitMissing(): Promise<string | null> {
  return withCpuLimit({ pids: [process.pid], cores: 1 }, () => Promise.resolve()).then(
    () => null,
    (error: Error) => `cannot create a cgroup with a CPU limit: ${error.message}`,
  );
}
