/** The image's health check, with the command line of an imitated first process. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryFolder } from "../server/bootstrap/data-dirs.ts";
import { freePorts } from "../support/ports.ts";

const SCRIPT = readFileSync(new URL("../../deploy/docker/healthy.sh", import.meta.url), "utf8");

test.runIf(process.platform === "linux").each([
  ["etcd --data-dir=/var/lib/data\0\0\0", 0],
  ["node\0/usr/local/bin/quorate\0etcd\0--name\0a\0", 0],
  ["node\0/usr/local/bin/quorate\0serve\0--name\0etcd\0", 1],
])("without an open port, the check of %j exits with %d", async (line, code) => {
  const file = join(temporaryFolder(), "cmdline");
  writeFileSync(file, line);
  const env = { ...process.env, QUORATE_CLIENT_LISTEN: `127.0.0.1:${(await freePorts(1))[0]}` };
  const script = SCRIPT.replace("/proc/1/cmdline", file);
  expect(spawnSync("bash", ["-c", script], { env }).status).toBe(code);
});
