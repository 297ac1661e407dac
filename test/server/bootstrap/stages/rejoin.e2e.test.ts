/** A member of `quorate etcd` that a start script has removed from the cluster and added again. */
import { cpSync, existsSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PROGRAM } from "../../../cli/run.ts";
import { keysAt, Members } from "../../../etcd/files/members.ts";
import { until } from "../../../support/until.ts";
import { expectGuard, hashesIn, NODE_FILES } from "../member-dirs.ts";

const NEW = [process.execPath, PROGRAM, "etcd"];
const EXISTING = [...NEW, "--initial-cluster-state=existing"];
const REMOVED = "data-dir used by this member must be removed";

/** Three members with one key, of which m2 is stopped. */
async function clusterWithStoppedMember() {
  const members = await Members.of(3);
  onTestFinished(() => members.close());
  await (await members.startAll(NEW)).put("key", "kept");
  const keys = await keysAt(members.clients(2));
  await members.stop(2);
  const member = join(members.dataDir(2), "member");
  const retry = <Result>(call: () => Promise<Result>) =>
    until("the cluster responds", () => call().catch(() => null));
  const listed = async () => {
    const list = await retry(() => members.clients(0).cluster.memberList({ linearizable: true }));
    return list.members.find(({ peerURLs }) => peerURLs.includes(members.peerUrl(2)));
  };
  const logs = (text: string) => until(`m2 logs "${text}"`, () => members.logs[2].includes(text));
  const remove = () =>
    retry(async () => {
      const found = await listed();
      return found === undefined || members.clients(0).cluster.memberRemove({ ID: found.ID });
    });
  const add = () =>
    retry(async () => {
      const peerURLs = [members.peerUrl(2)];
      return (await listed()) ?? members.clients(0).cluster.memberAdd({ peerURLs });
    });
  return {
    members,
    member,
    logs,
    listed,
    remove,
    add,
    data: () => hashesIn(join(member, "quorate"), NODE_FILES),
    copies() {
      const folder = join(member, "removed");
      const names = existsSync(folder) ? readdirSync(folder) : [];
      return names.map((name) => hashesIn(join(folder, name), NODE_FILES));
    },
    async expectToServe() {
      await logs("ready to serve");
      expect(await retry(() => keysAt(members.clients(2)))).toEqual(keys);
      expectGuard(members.dataDir(2));
    },
  };
}

test("it joins at its first start, every time, and keeps only its newest old data", async () => {
  const it = await clusterWithStoppedMember();
  for (let round = 0; round < 3; round++) {
    const before = it.data();
    await it.remove();
    await it.add();
    it.members.start(2, EXISTING);
    await it.expectToServe();
    await expect.poll(() => it.copies()).toEqual([before]);
    await it.members.stop(2, round === 0 ? "SIGKILL" : "SIGTERM");
  }
});

test("a member that was not removed keeps its data, also while its peers are down", async () => {
  const it = await clusterWithStoppedMember();
  it.members.start(2, EXISTING);
  await it.expectToServe();
  await Promise.all(it.members.all.map((at) => it.members.stop(at)));
  it.members.start(2, EXISTING);
  await it.logs("peers: http");
  it.members.start(0, NEW);
  await it.expectToServe();
  expect(readdirSync(it.member).toSorted()).toEqual(["quorate", "snap", "wal"]);
});

test.for([
  ["was only removed", false, EXISTING],
  ["was added again, but has the state new,", true, NEW],
] as const)("a member that %s exits and keeps its data", async ([, isAdded, command]) => {
  const it = await clusterWithStoppedMember();
  const { "identity.json": identity } = it.data();
  await it.remove();
  if (isAdded) await it.add();
  it.members.start(2, command);
  expect(await it.members.exited(2)).toBe(0);
  expect(it.members.logs[2]).toContain(REMOVED);
  expect(it.data()["identity.json"]).toBe(identity);
  expect(readdirSync(it.member).toSorted()).toEqual(["quorate", "snap", "wal"]);
});

test("without a leader it changes nothing, and it joins after a crash meanwhile", async () => {
  const it = await clusterWithStoppedMember();
  const before = it.data();
  await it.remove();
  await it.add();
  await it.members.stop(1, "SIGKILL");
  it.members.start(2, EXISTING);
  await it.logs("cannot join through");
  await it.members.stop(2, "SIGKILL");
  expect([it.data(), it.copies()]).toEqual([before, []]);
  it.members.start(2, EXISTING);
  await it.logs("cannot join through");
  it.members.start(1, NEW);
  await it.expectToServe();
  expect(it.copies()).toEqual([before]);
});

test("if its peers are down at first, it exits when they return, and then joins", async () => {
  const it = await clusterWithStoppedMember();
  await it.remove();
  await it.add();
  for (const at of [0, 1]) await it.members.stop(at);
  it.members.start(2, EXISTING);
  await it.logs("peers: http");
  expect(it.copies()).toEqual([]);
  for (const at of [0, 1]) it.members.start(at, NEW);
  await it.members.exited(2);
  it.members.start(2, EXISTING);
  await it.expectToServe();
});

test("old data is not set aside for a member that has already run elsewhere", async () => {
  const it = await clusterWithStoppedMember();
  const { "identity.json": identity } = it.data();
  renameSync(it.member, `${it.member}.old`);
  await it.remove();
  await it.add();
  it.members.start(2, EXISTING);
  await it.expectToServe();
  await it.members.stop(2);
  rmSync(it.member, { recursive: true });
  renameSync(`${it.member}.old`, it.member);
  it.members.start(2, EXISTING);
  await it.members.exited(2);
  expect([it.data()["identity.json"], it.copies()]).toEqual([identity, []]);
});

test("another cluster with the same settings cannot make it set its data aside", async () => {
  const it = await clusterWithStoppedMember();
  const { members } = it;
  const { "identity.json": identity } = it.data();
  cpSync(it.member, join(members.folder, "saved"), { recursive: true });
  for (const at of members.all) await members.stop(at);
  for (const at of members.all) rmSync(members.dataDir(at), { recursive: true });
  await (await members.startAll(NEW)).put("other", "cluster");
  await members.stop(2);
  await it.remove();
  await it.add();
  rmSync(it.member, { recursive: true });
  renameSync(join(members.folder, "saved"), it.member);
  members.start(2, EXISTING);
  await it.logs("peers: http");
  expect([it.data()["identity.json"], it.copies()]).toEqual([identity, []]);
  expect((await it.listed())?.name).toBe("");
});
