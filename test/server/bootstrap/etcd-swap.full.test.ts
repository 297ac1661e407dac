/** Replaces the members of a real etcd cluster in difficult orders. Needs `etcd` on the PATH. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { GIVE_UP, SWAP_ADVICE } from "../../../src/server/bootstrap/swap/advice.ts";
import { PROGRAM } from "../../cli/run.ts";
import { bytes, fill, historyOf, keysAt, Members, snapshotOf } from "../../etcd/files/members.ts";
import { Certificates } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";

const ETCD = ["etcd", "--bcrypt-cost=4"];
const QUORATE = [process.execPath, PROGRAM, "etcd"];
const version = spawnSync("etcd", ["--version"], { encoding: "utf8" }).stdout ?? "";
const restorer = version.includes("Version: 3.4.") ? "etcdctl" : "etcdutl";

async function membersOf(size: number): Promise<Members> {
  const members = await Members.of(size);
  onTestFinished(() => members.close());
  return members;
}

const logs = (members: Members, at: number, text: string) =>
  until(`m${at} logs "${text}"`, () => members.logs[at]?.includes(text) === true);
const stopAll = (members: Members, signal: NodeJS.Signals = "SIGTERM") =>
  Promise.all(members.all.map((at) => members.stop(at, signal)));
const write = (members: Members, at: number, key: string, value = "v") =>
  until("a write succeeds", () =>
    members
      .clients(at)
      .put(key, value)
      .catch(() => null),
  );

async function expectEverywhere(members: Members, keys: readonly string[]): Promise<void> {
  for (const at of members.all) {
    await logs(members, at, "ready to serve");
    expect(await keysAt(members.clients(at))).toEqual(keys);
  }
}

describe.skipIf(version === "")("replacing real etcd", { timeout: 240_000 }, () => {
  test("writes that are only in etcd's WAL are replayed with etcd's results", async () => {
    const members = await membersOf(1);
    await members.startAll(ETCD);
    await members.stop(0);
    const database = join(members.dataDir(0), "member/snap/db");
    const empty = readFileSync(database);
    let clients = await members.startAll(ETCD);
    // etcd 3.4 drops a deletion at the compaction revision.
    const from = (await fill(clients)) + 1;
    await clients.auth.userChangePassword({ name: "app", password: "changed" });
    await clients.signIn("app", "changed");
    await expect(clients.put("forbidden", "v")).rejects.toThrow("permission denied");
    await clients.put("app/allowed", "v");
    await clients.signIn("root", "pw");
    // etcd keeps the right to write, because another permission comes first at this start key.
    const prefix = { key: bytes("x"), rangeEnd: bytes("y") };
    for (const perm of [{ key: prefix.key }, { ...prefix, permType: 1 }, prefix])
      await clients.auth.roleGrantPermission({ name: "app", perm });
    await clients.signIn("app", "changed");
    await clients.put("x/allowed", "v");
    await clients.signIn("root", "pw");
    const compare = [{ key: bytes("a"), targetUnion: { case: "version", value: 1n } }];
    const success = [{ request: { case: "requestPut", value: { key: bytes("compared") } } }];
    await clients.kv.txn({ compare, success });
    const history = await historyOf(clients, from);
    await members.stop(0, "SIGKILL");
    writeFileSync(database, empty);

    clients = await members.startAll(QUORATE);
    await clients.signIn("app", "changed");
    await clients.signIn("root", "pw");
    expect(await historyOf(clients, from)).toEqual(history);
  });

  test("a repeated grant in the WAL is refused if etcd may have reordered the role", async () => {
    const members = await membersOf(1);
    await members.startAll(ETCD);
    await members.stop(0);
    const database = join(members.dataDir(0), "member/snap/db");
    const empty = readFileSync(database);
    const { auth } = await members.startAll(ETCD);
    await auth.roleAdd({ name: "app" });
    for (const end of "bcdefghb") {
      const perm = { key: bytes("a"), rangeEnd: bytes(end) };
      await auth.roleGrantPermission({ name: "app", perm });
    }
    await members.stop(0, "SIGKILL");
    writeFileSync(database, empty);
    members.start(0, QUORATE);
    await members.exited(0);
    expect(members.logs[0]).toMatch(/repeats a grant .*Start etcd again/);
  });

  test.for(["new", "existing"])(
    "all members advise giving up if one was emptied and has the state %s",
    async (state) => {
      const members = await membersOf(3);
      await (await members.startAll(ETCD)).put("a", "1");
      await stopAll(members);
      rmSync(members.dataDir(2), { recursive: true });
      for (const at of members.all)
        members.start(at, [...QUORATE, `--initial-cluster-state=${state}`]);
      await logs(members, 0, "waiting for m2 (");
      for (const at of members.all) {
        await logs(members, at, GIVE_UP);
        const { reason } = await (await fetch(`${members.url(at)}/health`)).json();
        expect(reason).toContain(GIVE_UP);
        expect(reason).toContain(SWAP_ADVICE.lost);
        expect(reason).not.toContain("http");
        expect(members.logs[at]).not.toContain("--join");
      }
      await stopAll(members);
      for (const at of [0, 1]) members.start(at, ETCD);
      await write(members, 0, "b");
      expect(await keysAt(members.clients(0))).toHaveLength(2);
    },
  );

  test("a member that is behind receives large data over TLS, across restarts", async () => {
    const members = await membersOf(3);
    const certificates = await Certificates.make(join(members.folder, "certs"), []);
    await certificates.node("peer", ["127.0.0.1"]);
    const settings = { ...certificates.forPeers("peer"), "peer-client-cert-auth": true };
    const tls = Object.entries(settings).map(([flag, value]) => `--${flag}=${value}`);
    members.peerScheme = "https";
    await members.startAll([...ETCD, ...tls]);
    await members.stop(0);
    for (let at = 0; at < 6; at++) await write(members, 1, `large/${at}`, "x".repeat(900_000));
    const keys = await keysAt(members.clients(1));
    await stopAll(members);

    for (const at of members.all) members.start(at, [...QUORATE, ...tls]);
    await logs(members, 0, "waiting for the data from");
    await stopAll(members, "SIGKILL");
    await members.startAll([...QUORATE, ...tls]);
    await expectEverywhere(members, keys);
  });

  test("a member that waits for a peer logs its name, and later etcd writes are kept", async () => {
    const members = await membersOf(3);
    await (await members.startAll(ETCD)).put("a", "1");
    await members.stop(0);
    const notified = join(members.folder, "notified");
    const script = `#!/bin/sh\necho "$@" >>${notified}\n`;
    writeFileSync(join(members.folder, "systemd-notify"), script, { mode: 0o755 });
    writeFileSync(notified, "");
    members.start(0, ["env", `PATH=${members.folder}`, "NOTIFY_SOCKET=unused", ...QUORATE]);
    await members.stop(1);
    members.start(1, QUORATE);
    await logs(members, 0, "waiting for m2 (");
    await until("systemd is notified", () =>
      readFileSync(notified, "utf8").includes("--ready --status=waiting for m2 ("),
    );
    expect((await fetch(`${members.url(0)}/livez`)).status).toBe(200);
    expect((await fetch(`${members.url(0)}/readyz`)).status).toBe(503);
    expect(members.logs[0]).not.toMatch(/--join|ready to serve/);

    await members.stop(1);
    members.start(1, ETCD);
    await write(members, 1, "meanwhile");
    const keys = await keysAt(members.clients(1));
    for (const at of [1, 2]) await members.stop(at);
    for (const at of [1, 2]) members.start(at, QUORATE);
    await expectEverywhere(members, keys);
  });

  test("restored members serve only if they have the same snapshot", async () => {
    const members = await membersOf(3);
    const clients = await members.startAll(ETCD);
    const files = ["old.db", "new.db"].map((name) => join(members.folder, name));
    for (const file of files) {
      await clients.put(file, "v");
      writeFileSync(file, await snapshotOf(clients));
    }
    const keys = await keysAt(clients);
    await stopAll(members);
    const restore = (at: number, file: string) => {
      rmSync(members.dataDir(at), { recursive: true });
      execFileSync(restorer, ["snapshot", "restore", file, ...members.flags(at)], {
        stdio: "pipe",
      });
    };
    for (const at of [0, 1]) restore(at, files[at]);
    for (const at of [0, 1]) members.start(at, QUORATE);
    await Promise.race([0, 1].map((at) => members.exited(at)));
    await stopAll(members);
    expect(members.logs.join()).toContain("contradicts this member's");
    expect(statSync(join(members.dataDir(0), "member/snap/db")).isFile()).toBe(true);

    for (const at of [0, 2]) restore(at, files[1]);
    await members.startAll(QUORATE);
    await expectEverywhere(members, keys);
  });

  test("a deleted member/quorate is rebuilt, but never founds an empty cluster", async () => {
    const members = await membersOf(3);
    const pathOf = (at: number, name: string) => join(members.dataDir(at), "member", name);
    const remove = (at: number, name: string) => rmSync(pathOf(at, name), { recursive: true });
    await (await members.startAll(ETCD)).put("a", "1");
    const keys = await keysAt(members.clients(0));
    await stopAll(members);
    await members.startAll(QUORATE);
    await expectEverywhere(members, keys);
    await members.stop(0);
    remove(0, "quorate");
    members.start(0, QUORATE);
    await logs(members, 0, "recovery is complete");

    await stopAll(members);
    for (const at of members.all) remove(at, "quorate");
    for (const at of members.all) members.start(at, QUORATE);
    await until("a member refuses", () => members.logs.join().includes("etcd's old data again"));
    await stopAll(members);
    for (const at of members.all) {
      for (const name of ["snap", "quorate"]) remove(at, name);
      for (const name of ["wal", "snap"]) renameSync(pathOf(at, `etcd/${name}`), pathOf(at, name));
    }
    await members.startAll(QUORATE);
    await expectEverywhere(members, keys);
  });

  test("--force-new-cluster lets one member serve without the others", async () => {
    const members = await membersOf(3);
    await (await members.startAll(ETCD)).put("a", "1");
    const keys = await keysAt(members.clients(0));
    await stopAll(members, "SIGKILL");
    members.start(0, [...QUORATE, "--force-new-cluster"]);
    await logs(members, 0, "ready to serve");
    expect(await keysAt(members.clients(0))).toEqual(keys);
    expect((await members.clients(0).cluster.memberList({})).members).toHaveLength(1);
  });
});
