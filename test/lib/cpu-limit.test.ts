/** Reading the CPU limit from imitated control groups. */
import { expect, test, vi } from "vitest";
import { cpuLimit } from "../../src/lib/system.nodejs.ts";
import { followCpuLimit } from "../../src/server/config/sizing.ts";

const V1 = "5:cpuset:/other\n4:cpu,cpuacct:/pod/app\n0::/\n";
const v1 = (group, quota) => ({
  [`cpu/${group}/cpu.cfs_quota_us`]: `${quota}\n`,
  [`cpu/${group}/cpu.cfs_period_us`]: "100000\n",
});

test.each([
  ["no control groups", "", {}, Infinity],
  ["v2 without a limit", "0::/pod\n", { "pod/cpu.max": "max 100000\n" }, Infinity],
  ["v2 in a container", "0::/\n", { "cpu.max": "10000 100000\n" }, 0.1],
  ["a parent in v2", "0::/a/b\n", { "a/cpu.max": "5000 20000\n", "a/b/cpu.max": "1 1\n" }, 0.25],
  ["v1 without a limit", V1, v1("pod/app", -1), Infinity],
  ["a parent in v1", V1, { ...v1("pod", 20_000), ...v1("pod/app", -1) }, 0.2],
])("%s", (_, groups, files, cores) => {
  const read = (path) =>
    path === "/proc/self/cgroup" ? groups : (files[path.replace("/sys/fs/cgroup/", "")] ?? "");
  expect(cpuLimit(read)).toBe(cores);
});

test("the list of control groups is read once", () => {
  const read = vi.fn((_path: string) => V1);
  cpuLimit(read);
  expect(read.mock.calls.filter(([path]) => path === "/proc/self/cgroup")).toHaveLength(1);
});

test("Raft's pause follows the limit through a job, and reads no files itself", () => {
  const steps: (() => unknown)[] = [];
  const readCores = vi.fn(() => 0.5);
  const pauseMs = followCpuLimit({ every: (_name, _ms, step) => steps.push(step) }, readCores);
  readCores.mockReturnValue(0.1);
  expect(pauseMs()).toBe(300);
  expect(readCores).toHaveBeenCalledTimes(1);
  for (const step of steps) step();
  expect(pauseMs()).toBe(1_500);
});
