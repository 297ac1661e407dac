/** A real process sizes its default quota from the machine's memory, and keeps its pid. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { machineMemoryBytes } from "../../../src/server/process/heap-limit.ts";
import { diskSpaceOf } from "../../../src/core/storage/files.nodejs.ts";
import { cleanEnv, PROGRAM } from "../../support/node-process.ts";
import { freePorts } from "../../support/ports.ts";
import { until } from "../../support/until.ts";

const MIB = 1024 * 1024;

test.each([
  ["the machine's memory", [], machineMemoryBytes()],
  ["an explicit heap limit", ["--max-old-space-size=256"], 256 * MIB],
])(
  "the default quota is a quarter of %s, and SIGTERM stops the node",
  async (_what, options, memory) => {
    const folder = mkdtempSync(join(tmpdir(), "quorate-heap-"));
    const [client, peer] = await freePorts(2);
    const flags = ["--client-listen", `127.0.0.1:${client}`, "--peer-listen", `127.0.0.1:${peer}`];
    const child = spawn(
      process.execPath,
      [...options, PROGRAM, "serve", "--data-dir", folder, ...flags],
      {
        env: { ...cleanEnv(), NODE_OPTIONS: "" },
        stdio: ["ignore", "ignore", "pipe"],
      },
    );
    onTestFinished(() => {
      child.kill("SIGKILL");
      rmSync(folder, { recursive: true, force: true });
    });
    const errors = child.stderr.toArray();
    const quota = await until("the node reports a quota", async () => {
      const response = await fetch(`http://127.0.0.1:${client}/v1/status`).catch(() => null);
      return response?.ok ? (await response.json()).space.quota : null;
    });
    const expected = Math.min(memory, diskSpaceOf(folder, null).total) / 4;
    expect(Math.abs(quota - expected)).toBeLessThan(40 * MIB);
    child.kill("SIGTERM");
    expect(await once(child, "exit")).toEqual([0, null]);
    expect(await errors).toEqual([]);
  },
);

test.each([
  ["no variable", /^$/],
  ["the allocator's variables, as after setcap", /^MALLOC_/],
  ["NODE_OPTIONS", /^NODE_OPTIONS$/],
  ["all variables", /./],
])("a process that loses %s re-executes itself once", (_what, lost) => {
  const preload = `for (const name in process.env) if (${lost}.test(name)) delete process.env[name];
    process.getBuiltinModule("fs").writeSync(2, "started ");`;
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [`--import=data:text/javascript,${encodeURIComponent(preload)}`, PROGRAM, "etcd", "--version"],
    // A loop ends when its output exceeds the buffer.
    { env: { ...cleanEnv(), NODE_OPTIONS: "" }, encoding: "utf8", maxBuffer: 256 },
  );
  expect({ status, stderr }).toEqual({ status: 0, stderr: "started started " });
  expect(stdout).toContain("etcd Version");
});
