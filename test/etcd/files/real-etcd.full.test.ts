/** Moves between real etcd and Quorate. Needs `etcd` and `etcdutl` of 3.5 or later on the PATH. */
import { execFileSync, spawnSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { PROGRAM, quorate } from "../../cli/run.ts";
import { bytes, fill, historyOf, keysAt, LEASE, Members, snapshotOf } from "./members.ts";

const ETCD = ["etcd", "--bcrypt-cost=4"];
const QUORATE = [process.execPath, PROGRAM, "etcd"];
const hasEtcd = ["etcd --version", "etcdutl version"].every(
  (line) => spawnSync(line, { shell: true }).status === 0,
);

async function membersOf(size: number): Promise<Members> {
  const members = await Members.of(size);
  onTestFinished(() => members.close());
  return members;
}

describe.skipIf(!hasEtcd)("with real etcd", { timeout: 120_000 }, () => {
  test("three members stopped one by one are converted, and restored into etcd", async () => {
    const members = await membersOf(3);
    let clients = await members.startAll(ETCD);
    const from = await fill(clients);
    const history = await historyOf(clients, from);
    const before = await clients.cluster.memberList({});
    for (const at of members.all) await members.stop(at);

    clients = await members.startAll(QUORATE);
    await clients.signIn("root", "pw");
    expect(await historyOf(clients, from)).toEqual(history);
    const after = await clients.cluster.memberList({});
    expect(after.members).toEqual(before.members);
    expect(after.header?.clusterId).toBe(before.header?.clusterId);
    expect(after.header?.raftTerm).toBeGreaterThan(before.header?.raftTerm ?? 0n);
    await clients.auth.userChangePassword({ name: "root", password: "set in Quorate" });
    await clients.signIn("root", "set in Quorate");
    // This many leaves need two levels of branch pages.
    await Promise.all(
      Array.from({ length: 250 }, (_, at) => clients.put(`many/${at}`, "v".repeat(20_000))),
    );
    const later = await historyOf(clients, from);
    const file = join(members.folder, "back.db");
    writeFileSync(file, await snapshotOf(clients));

    await Promise.all(members.all.map((at) => members.stop(at)));
    const status = JSON.parse(
      String(execFileSync("etcdutl", ["snapshot", "status", file, "-w", "json"])),
    );
    expect(status).toMatchObject({ revision: later.revision, totalKey: later.now.length });
    for (const at of members.all) {
      rmSync(members.dataDir(at), { recursive: true });
      execFileSync("etcdutl", ["snapshot", "restore", file, ...members.flags(at)], {
        stdio: "pipe",
      });
    }
    clients = await members.startAll(ETCD);
    await clients.signIn("root", "set in Quorate");
    expect(await historyOf(clients, from)).toEqual(later);
    expect(await clients.lease.leaseTimeToLive({ ID: LEASE })).toMatchObject({
      grantedTTL: 3_600n,
    });
    // etcd can change and shrink the trees that Quorate has written.
    await clients.kv.deleteRange({ key: bytes("many/"), rangeEnd: bytes("many0") });
    const revision = await clients.put("app/3", "in etcd");
    await clients.kv.compact({ revision, physical: true });
    expect(await keysAt(clients)).toContain(`app/3=in etcd 5 5 ${revision} 0`);
  });

  test("an import copies the history, the leases and the users", async () => {
    const [source, target] = [await membersOf(1), await membersOf(1)];
    const [theirs, own] = await Promise.all([source.startAll(ETCD), target.startAll(QUORATE)]);
    const from = await fill(theirs);
    const args = ["import", "etcd", "--from", source.url(0), "-e", target.url(0)];
    expect((await quorate(args)).stderr).toContain("give --from-user");
    expect(await quorate([...args, "--from-user", "root:pw"])).toMatchObject({ code: 0 });
    await expect(keysAt(own)).rejects.toThrow("user name is empty");
    await own.signIn("app", "sécret");
    await own.signIn("root", "pw");
    const [history, copy] = [await historyOf(theirs, from + 1), await historyOf(own, from + 1)];
    expect(copy).toEqual(history);
    await expect(keysAt(own, from - 1)).rejects.toThrow("compacted");

    await theirs.kv.deleteRange({ key: bytes("z") });
    for (const value of ["x", "y"]) await theirs.put("a", value);
    await theirs.kv.compact({ revision: await theirs.put("b", "1"), physical: true });
    expect((await quorate([...args, "--from-user", "root:pw"])).stderr).toContain('such as "z"');
    expect(await quorate([...args, "--from-user", "root:pw", "--delete-extra"])).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("this cluster keeps its own"),
    });
    expect(await keysAt(own)).toEqual(await keysAt(theirs));
  });
});
