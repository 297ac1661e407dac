/** The image that replaces etcd's, with and without the tools of an etcd image. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { engineMissing } from "./engine.ts";

const ROOT = join(import.meta.dirname, "../..");
const IMAGE = "quorate-etcd:test";
const ORIGINAL = "quorate-etcd-original:test";

async function docker(...args: string[]): Promise<string> {
  return (await promisify(execFile)("docker", args)).stdout.trim();
}

async function build(tag: string, ...args: string[]): Promise<void> {
  await docker("build", "--quiet", "--network=host", "--force-rm", `--tag=${tag}`, ...args);
  onTestFinished(async () => {
    await docker("rmi", "--no-prune", tag);
  });
}

/** Builds on an image without a shell, whose programs print their names. */
async function buildWith(programs: string[]): Promise<void> {
  const folder = temporaryFolder();
  for (const name of programs) {
    writeFileSync(join(folder, name), `#!/bin/sh\necho original ${name}\n`, { mode: 0o755 });
  }
  writeFileSync(join(folder, "Dockerfile"), "FROM scratch\nCOPY etcd* /usr/local/bin/\n");
  await build(ORIGINAL, folder);
  await build(IMAGE, "--target=etcd", `--build-arg=ETCD_IMAGE=${ORIGINAL}`, ROOT);
}

const run = (script: string) => docker("run", "--rm", "--network=none", IMAGE, "sh", "-c", script);

const title = engineMissing ?? "the Docker target `etcd`";

describe.skipIf(engineMissing !== null)(title, { timeout: 900_000 }, () => {
  test("builds without an upstream etcd image", async () => {
    await build(IMAGE, "--target=etcd", ROOT);
    expect(await run("cd /usr/local/bin; echo etcd*")).toBe("etcd");
  });

  test("copies etcdctl and etcdutl from ETCD_IMAGE, but not the etcd server", async () => {
    await buildWith(["etcd", "etcd-3.5.0", "etcdctl", "etcdutl"]);
    expect(await run("cd /usr/local/bin; echo etcd*")).toBe("etcd etcdctl etcdutl");
    expect(await run("etcdctl; etcdutl")).toBe("original etcdctl\noriginal etcdutl");
    expect(await run("readlink /usr/local/bin/etcd")).toBe("/opt/quorate/quorate.js");
  });

  test("fails to build if ETCD_IMAGE has no etcdctl", async () => {
    await expect(buildWith(["etcd"])).rejects.toThrow("has no /usr/local/bin/etcdctl");
  });
});
