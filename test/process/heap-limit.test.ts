/** When a process re-executes itself to get a larger heap. */
import { expect, test } from "vitest";
import { reexecEnvironment, type LaunchContext } from "../../src/process/heap-limit.ts";

const GIB = 1024 ** 3;
const usual: LaunchContext = {
  names: ["node", "/usr/bin/quorate"],
  args: ["serve"],
  execArgv: [],
  env: { HOME: "/root" },
  heapLimitBytes: 4 * GIB,
  machineBytes: 24 * GIB,
};

test("serve raises the heap limit to the machine's memory, and only once", () => {
  const env = reexecEnvironment(usual);
  expect(env).toMatchObject({
    HOME: "/root",
    NODE_OPTIONS: "--max-semi-space-size=16 --max-old-space-size=24576",
  });
  expect(reexecEnvironment({ ...usual, env })).toBeNull();
});

test("the heap limit is also raised for restore and for a program named etcd", () => {
  expect(reexecEnvironment({ ...usual, names: ["node", "/bin/etcd"], args: [] })).not.toBeNull();
  expect(reexecEnvironment({ ...usual, args: ["restore", "file"] })).not.toBeNull();
});

test("existing Node.js options and allocator variables are preserved", () => {
  const env = { NODE_OPTIONS: "--use-openssl-ca", MALLOC_TRIM_THRESHOLD_: "1" };
  expect(reexecEnvironment({ ...usual, env })).toMatchObject({
    NODE_OPTIONS: "--max-semi-space-size=16 --use-openssl-ca --max-old-space-size=24576",
    MALLOC_TRIM_THRESHOLD_: "1",
  });
});

test.each<[string, Partial<LaunchContext>]>([
  ["it is a client", { args: ["get", "serve"] }],
  ["its heap is large enough", { machineBytes: 2 * GIB }],
  ["an option limits its heap", { execArgv: ["--max-old-space-size=128"] }],
  ["a variable limits its heap", { env: { NODE_OPTIONS: "--max_old_space_size=128" } }],
  ["a percentage limits its heap", { execArgv: ["--max-old-space-size-percentage=50"] }],
  ["it is debugged", { execArgv: ["--inspect-brk"] }],
  ["it reads an inherited file", { args: ["serve", "--config", "/dev/fd/3"] }],
])("the process does not re-execute itself if %s", (_why, launch) => {
  expect(reexecEnvironment({ ...usual, ...launch })).toBeNull();
});

test("a small machine keeps the young generation that V8 chose for it", () => {
  const small = { ...usual, heapLimitBytes: 2 ** 27, machineBytes: 2 ** 28 };
  expect(reexecEnvironment(small)?.["NODE_OPTIONS"]).toBe("--max-old-space-size=256");
});
