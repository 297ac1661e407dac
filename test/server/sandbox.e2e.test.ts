/** The program under seccomp filters, which stand for hardened units and shared folders. */
import { spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { chmodSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { cleanEnv, PROGRAM } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

/** Runs a program for which some calls fail with EPERM. `name=N` matches the first argument. */
const FILTER = `
from ctypes import CDLL, c_uint32, c_void_p
import os, sys
ALLOW, REFUSE, EQUAL = 0x7fff0000, 0x50001, 4
lib = CDLL("libseccomp.so.2")
lib.seccomp_init.restype = c_void_p
rules = c_void_p(lib.seccomp_init(ALLOW))
for rule in sys.argv[1].split():
    name, *first = rule.split("=")
    call = lib.seccomp_syscall_resolve_name(name.encode())
    condition = (c_uint32 * 6)(0, EQUAL, *map(int, first))
    assert lib.seccomp_rule_add_array(rules, REFUSE, call, len(first), condition) == 0
assert lib.seccomp_load(rules) == 0
os.execv(sys.argv[2], sys.argv[2:])`;

const CHMOD = "chmod fchmod fchmodat";
const NETLINK = "socket=16";
const IPV6 = "socket=10";
const DURABLE_FILES = join(
  import.meta.dirname,
  "../../src/server/bootstrap/directory/durable-files.ts",
);

const nodeWithout = (calls: string) => ["-c", FILTER, calls, process.execPath];
const canFilter = spawnSync("python3", [...nodeWithout(CHMOD), "--version"]).status === 0;
const hasIpv6 = networkInterfaces()["lo"]?.some(({ address }) => address === "::1");

async function etcdWithout(calls: string, host: string, folder = temporaryFolder()) {
  const [port, peerPort] = await freePorts(2);
  const flags = [
    `--data-dir=${folder}`,
    `--listen-client-urls=http://${host}:${port}`,
    `--advertise-client-urls=http://127.0.0.1:${port}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
    `--initial-advertise-peer-urls=http://127.0.0.1:${peerPort}`,
  ];
  const args = [...nodeWithout(calls), PROGRAM, "etcd", ...flags];
  const child = spawn("python3", args, { env: cleanEnv() });
  onTestFinished(() => void child.kill("SIGKILL"));
  let log = "";
  child.stderr.on("data", (text) => (log += text));
  await until("the node starts", () => log.includes("ready to serve") || child.exitCode !== null);
  expect(log).toContain("ready to serve");
  return { port, log };
}

describe.skipIf(!canFilter)("under a seccomp filter", () => {
  test.skipIf(!hasIpv6)("0.0.0.0 includes IPv6 without netlink", async () => {
    const { port } = await etcdWithout(NETLINK, "0.0.0.0");
    expect((await fetch(`http://[::1]:${port}/livez`)).status).toBe(200);
  });

  test("0.0.0.0 serves IPv4 without netlink and IPv6", async () => {
    const { port } = await etcdWithout(`${NETLINK} ${IPV6}`, "0.0.0.0");
    expect((await fetch(`http://127.0.0.1:${port}/livez`)).status).toBe(200);
  });

  test("a member warns if it cannot make its data directory private", async () => {
    const folder = temporaryFolder();
    chmodSync(folder, 0o777);
    const { log } = await etcdWithout(CHMOD, "127.0.0.1", folder);
    expect(log).toContain(`${folder} has mode 0777, which cannot be changed`);
  });

  test("a file is copied without chmod, and stays private", () => {
    const [from, to] = [join(temporaryFolder(), "from"), join(temporaryFolder(), "to")];
    const bytes = randomBytes(2_500_000);
    writeFileSync(from, bytes, { mode: 0o600 });
    const script = "require(process.argv[1]).durableFiles.copy(...process.argv.slice(2))";
    const args = [...nodeWithout(CHMOD), "-e", script, DURABLE_FILES, from, to];
    expect(spawnSync("python3", args, { encoding: "utf8" })).toMatchObject({ status: 0 });
    expect(readFileSync(to).equals(bytes)).toBe(true);
    expect(statSync(to).mode & 0o777).toBe(0o600);
  });
});
