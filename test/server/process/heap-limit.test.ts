/** When a process re-executes itself to get a larger heap. */
import { expect, onTestFinished, test, vi } from "vitest";
import {
  machineMemoryBytes,
  readMemoryLimit,
  reexecEnvironment,
  type LaunchContext,
} from "../../../src/server/process/heap-limit.ts";

const GIB = 1024 ** 3;
const usual: LaunchContext = {
  names: ["node", "/usr/bin/quorate"],
  args: ["serve"],
  execArgv: [],
  env: { HOME: "/root" },
  machineBytes: 24 * GIB,
};

test("`serve` re-executes itself once, to raise the heap limit to the machine's memory", () => {
  const env = reexecEnvironment(usual);
  expect(env).toMatchObject({
    HOME: "/root",
    NODE_OPTIONS: "--max-semi-space-size=16 --max-old-space-size=24576",
  });
  expect(reexecEnvironment({ ...usual, env })).toBeNull();
});

test("the heap limit is also raised for `restore`, and when invoked as `etcd`", () => {
  expect(reexecEnvironment({ ...usual, names: ["node", "/bin/etcd"], args: [] })).not.toBeNull();
  expect(reexecEnvironment({ ...usual, args: ["restore", "file"] })).not.toBeNull();
});

test("existing Node.js options and allocator variables are preserved", () => {
  const env = {
    NODE_OPTIONS: "--use-openssl-ca",
    MALLOC_TRIM_THRESHOLD_: "1",
    UV_THREADPOOL_SIZE: "6",
  };
  expect(reexecEnvironment({ ...usual, env })).toMatchObject({
    NODE_OPTIONS: "--max-semi-space-size=16 --use-openssl-ca --max-old-space-size=24576",
    MALLOC_TRIM_THRESHOLD_: "1",
    UV_THREADPOOL_SIZE: "6",
  });
});

test.each<[string, Partial<LaunchContext>]>([
  ["a Node.js flag limits its heap", { execArgv: ["--max-old-space-size=128"] }],
  ["NODE_OPTIONS limits its heap", { env: { NODE_OPTIONS: "--max_old_space_size=128" } }],
  ["a percentage flag limits its heap", { execArgv: ["--max-old-space-size-percentage=50"] }],
])("only the thread pool and the allocator are set if %s", (_why, given) => {
  const launch = { ...usual, ...given };
  const env = reexecEnvironment(launch);
  expect(env).toMatchObject({ ...launch.env, UV_THREADPOOL_SIZE: "16", MALLOC_ARENA_MAX: "2" });
  expect(env?.["NODE_OPTIONS"]).toBe(launch.env["NODE_OPTIONS"]);
  expect(reexecEnvironment({ ...launch, env })).toBeNull();
});

test.each<[string, Partial<LaunchContext>]>([
  ["it runs a client command", { args: ["get", "serve"] }],
  ["a debugger is enabled", { execArgv: ["--inspect-brk"] }],
  ["the CPU profiler is enabled", { execArgv: ["--cpu-prof"] }],
  ["it reads an inherited file descriptor", { args: ["serve", "--config", "/dev/fd/3"] }],
])("the process does not re-execute itself if %s", (_why, launch) => {
  expect(reexecEnvironment({ ...usual, ...launch })).toBeNull();
});

test("a small machine gets a small heap, and an allocator that returns small buffers", () => {
  expect(reexecEnvironment({ ...usual, machineBytes: GIB / 4 })).toMatchObject({
    NODE_OPTIONS: "--max-semi-space-size=2 --max-old-space-size=256",
    MALLOC_MMAP_THRESHOLD_: "32768",
  });
});

test.each([
  ["a parent in cgroup v2", "0::/a/b", { "a/memory.max": 3000, "a/b/memory.max": "max" }, 0, 3000],
  ["a parent in cgroup v1", "4:memory:/a/b", { "memory/a/memory.limit_in_bytes": 3000 }, 0, 3000],
  ["a group that only Node.js finds", "", {}, 2000, 2000],
  [
    "a group with a reservation",
    "4:memory:/docker/a",
    { "memory/memory.soft_limit_in_bytes": 1000, "memory/memory.limit_in_bytes": 3000 },
    1000,
    3000,
  ],
])("the memory is the limit of %s", (_, groups, files, constrained, bytes) => {
  const spy = vi.spyOn(process, "constrainedMemory").mockReturnValue(constrained);
  onTestFinished(() => spy.mockRestore());
  const all = { "/proc/self/cgroup": groups, ...files };
  const read = (path: string) => `${all[path.replace("/sys/fs/cgroup/", "")] ?? ""}\n`;
  expect(readMemoryLimit(read)).toBe(bytes);
});

test("the machine's memory is read only once", () => {
  const bytes = machineMemoryBytes();
  const spy = vi.spyOn(process, "constrainedMemory");
  onTestFinished(() => spy.mockRestore());
  expect(machineMemoryBytes()).toBe(bytes);
  expect(spy).not.toHaveBeenCalled();
});
