/** Real nodes on disks that grow while they run. */
import { execFileSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { CliProcess } from "../cli/run.ts";
import { freePorts } from "../support/ports.ts";
import { canMount, SmallDisk } from "../support/small-disk.ts";
import { until } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const MIB = 1024 * 1024;
const withMounts = test.skipIf(!canMount());

async function serveOnSmallDisk(settings: readonly string[] = []) {
  const folder = temporaryFolder();
  const disk = new SmallDisk(folder, 32);
  onTestFinished(() => disk[Symbol.dispose]());
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = ["--data-dir", folder, "--client-listen", client, "--peer-listen", peer];
  const node = new CliProcess(["serve", ...flags, ...settings]);
  onTestFinished(() => node.signal("SIGKILL"));
  await until("the node starts", () => node.stdout.includes("ready to serve"));
  const send = async (method: string, path: string, json?: object) => {
    const headers = { "content-type": "application/json" };
    const init = { method, headers, body: JSON.stringify(json) };
    return (await fetch(`http://${client}${path}`, init)).json();
  };
  return {
    resize: (mib: number) => execFileSync("mount", ["-o", `remount,size=${mib}m`, folder]),
    quotaMib: async () => (await send("GET", "/v1/status")).space.quota / MIB,
    put: (key: number) => send("PUT", `/v1/kv/${key}`, { value: "x".repeat(MIB / 2) }),
    alarms: async () => (await send("POST", "/v3/maintenance/alarm", {})).alarms ?? [],
  };
}

withMounts(
  "a full node accepts writes, and clears its alarm, once its disk has grown",
  async () => {
    const { resize, quotaMib, put, alarms } = await serveOnSmallDisk();
    await until("the quota is set", async () => (await quotaMib()) === 8);
    let key = 0;
    await until("the node is full", async () => (await put(key++)).code === "NO_SPACE");
    await until("the alarm is raised", async () => (await alarms()).length === 1);
    resize(128);
    await until("the quota follows", async () => (await quotaMib()) === 32);
    await until("a write succeeds", async () => (await put(key)).code === undefined);
    expect(await alarms()).toEqual([]);
  },
);

withMounts("the quota follows the disk only up to --disk-quota-bytes", async () => {
  const { resize, quotaMib } = await serveOnSmallDisk(["--disk-quota-bytes", "64MiB"]);
  resize(128);
  await until("the quota grows", async () => (await quotaMib()) > 8);
  expect(await quotaMib()).toBe(16);
});
