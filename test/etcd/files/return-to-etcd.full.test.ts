/** Restores stopped Quorate members into the etcd on the PATH. For 3.4, this uses `etcdctl`. */
import { execFileSync, spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PROGRAM, quorate } from "../../cli/run.ts";
import { until } from "../../support/until.ts";
import { bytes, fill, historyOf, keysAt, LEASE, Members } from "./members.ts";

const version = spawnSync("etcd", ["--version"], { encoding: "utf8" }).stdout ?? "";
const restorer = version.includes("Version: 3.4.") ? "etcdctl" : "etcdutl";
const hasEtcd = version !== "" && spawnSync(restorer, ["version"]).status === 0;

test.skipIf(!hasEtcd)(
  "switching back to etcd keeps all acknowledged writes, history, leases and users",
  { timeout: 180_000 },
  async () => {
    const members = await Members.of(3);
    onTestFinished(() => members.close());
    let clients = await members.startAll([process.execPath, PROGRAM, "etcd"]);
    const from = await fill(clients);
    await members.stop(0);
    clients = members.clients(1);
    await clients.signIn("root", "pw");
    await clients.put("after the first stop", "1");
    const history = await historyOf(clients, from);
    await Promise.all([1, 2].map((at) => members.stop(at, "SIGKILL")));

    const file = join(members.folder, "back.db");
    const dataDirs = members.all.map((at) => members.dataDir(at));
    expect(await quorate(["etcd-snapshot", file, ...dataDirs])).toMatchObject({ code: 0 });
    for (const at of members.all) {
      rmSync(members.dataDir(at), { recursive: true });
      execFileSync(restorer, ["snapshot", "restore", file, ...members.flags(at)], {
        stdio: "pipe",
      });
    }
    clients = await members.startAll(["etcd"]);
    await clients.signIn("root", "pw");
    expect(await historyOf(clients, from)).toEqual(history);
    await clients.lease.leaseRevoke({ ID: LEASE });
    expect((await keysAt(clients)).join()).not.toContain("leased=");
    await clients.signIn("app", "sécret");
    expect(await clients.put("app/3", "in etcd")).toBe(BigInt(history.revision + 2));
    await expect(clients.kv.range({ key: bytes("z") })).rejects.toThrow("permission denied");
    const last = members.clients(2);
    await until("the last member signs in", () => last.signIn("root", "pw").then(() => true));
    expect((await keysAt(last)).join()).toContain("app/3=in etcd");
  },
);
