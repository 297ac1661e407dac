/** Members that start without data: `--restore-from`, `--ignore-backups`, and recovery. */
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { recover } from "../../src/server/offline/recover.ts";
import { restore } from "../../src/server/offline/restore.ts";
import { call, get, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";

async function create(size) {
  const cluster = await Cluster.start({ size, stopped: true });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const folder = join(cluster.folder, "backups");
  const settings = { "backup-to": folder, "backup-log-every": "1s" };
  return { cluster, folder, settings };
}

async function startAll(cluster, settings) {
  for (const member of cluster.members) member.start(settings);
  await cluster.ready();
}

async function lose(...members) {
  await Promise.all(members.map((member) => member.kill()));
  for (const member of members) member.wipe();
}

/** Writes a value, and waits until it can be restored. Resolves to the id of the cluster. */
async function putAndArchive(cluster, folder, value) {
  const [first] = cluster.members;
  await put(first, "k", value);
  const id = String((await call(`${first.url}/v1/cluster`)).body["cluster_id"]);
  const { revision } = (await call(`${first.url}/v1/admin/hash`)).body;
  let attempt = 0;
  await until(
    "the write is archived",
    async () => {
      const name = readdirSync(folder).find(
        (each) => each.includes(id) && each.endsWith(".backup"),
      );
      const dataDir = join(cluster.folder, `trial-${id}-${attempt++}`);
      const config = { name: "n1", dataDir, peerUrl: first.peerUrl, initialCluster: null };
      const restored =
        name && (await restore(join(folder, name), config, { to: "latest" }).catch(() => null));
      return restored?.revision === revision;
    },
    90_000,
  );
  return id;
}

const fatalOf = async ({ process }) => (await process.exited) && process.messages("fatal").join();

test("a cluster restores only if all members are empty, and skips no backups unasked", async () => {
  const { cluster, folder, settings } = await create(3);
  const [n1, n2, n3] = cluster.members;
  await startAll(cluster, settings);
  const old = await putAndArchive(cluster, folder, "first");

  await lose(n1, n2, n3);
  for (const member of cluster.members) member.start(settings);
  expect(await fatalOf(n1)).toContain(`has backups of cluster ${old}`);
  await n2.process.waitForLog(/^waiting for/);
  expect([await n2.isReady(), await n3.isReady()]).toEqual([false, false]);

  await Promise.all([n2.kill(), n3.kill()]);
  const restoring = { ...settings, "restore-from": folder };
  await startAll(cluster, restoring);
  for (const member of cluster.members) expect(await get(member, "k")).toBe("first");
  const restored = await putAndArchive(cluster, folder, "second");

  for (const member of [n1, n2]) {
    await lose(member);
    member.start(restoring);
    await cluster.ready();
    expect(await get(member, "k")).toBe("second");
  }

  // The members lose their data one after the other, and the settings are those of last time.
  await lose(n1, n2);
  for (const member of [n1, n2]) member.start(restoring);
  for (const { process } of [n1, n2]) await process.waitForLog(/^waiting for a leader/);
  await lose(n3);
  n3.start(restoring);
  await cluster.ready();
  expect(await get(n3, "k")).toBe("second");

  // If this cluster had the id of the first restore, ignoring that id would hide its backups too.
  await lose(n1, n2, n3);
  const file = readdirSync(folder).find((name) => name.includes(old) && name.endsWith(".backup"));
  await startAll(cluster, { "restore-from": join(folder, file), "restore-to": "latest" });
  expect(await get(n3, "k")).toBe("first");
  expect((await call(`${n1.url}/v1/cluster`)).body["cluster_id"]).not.toBe(restored);
}, 300_000);

test("a single node restores a named backup, also after an interruption", async () => {
  const { cluster, folder, settings } = await create(1);
  const [node] = cluster.members;
  await startAll(cluster, settings);
  const old = await putAndArchive(cluster, folder, "first");
  const file = join(
    folder,
    readdirSync(folder).find((name) => name.endsWith(".backup")),
  );
  const restoring = { ...settings, "restore-from": file, "restore-to": "latest" };

  await lose(node);
  node.start({ ...restoring, "restore-to": "2020-01-01T00:00:00Z" });
  expect((await node.process.exited).code).toBe(1);
  mkdirSync(join(node.dataDir, ".restoring"), { recursive: true });
  writeFileSync(join(node.dataDir, ".restoring", "identity.json"), "{");
  await startAll(cluster, restoring);
  expect(await get(node, "k")).toBe("first");
  const restored = await putAndArchive(cluster, folder, "second");

  await lose(node);
  node.start(restoring);
  expect(await fatalOf(node)).toContain(`has backups of cluster ${restored}`);
  await startAll(cluster, { ...settings, "ignore-backups": `${old},${restored}` });
  expect(await get(node, "k")).toBe("");
}, 300_000);

test("an emptied member recovers after quorate restore, but not with another token", async () => {
  const { cluster } = await create(3);
  const [n1, n2, n3] = cluster.members;
  await startAll(cluster, {});
  await put(n1, "k", "v");
  const file = join(cluster.folder, "monday.backup");
  writeFileSync(file, await (await fetch(`${n1.url}/v1/admin/backup`)).bytes());
  await lose(n1, n2, n3);
  const initialCluster = new Map(cluster.members.map(({ name, peerUrl }) => [name, peerUrl]));
  for (const { name, dataDir, peerUrl } of cluster.members) {
    await restore(file, { name, dataDir, peerUrl, initialCluster, initialClusterToken: null });
  }
  await startAll(cluster, {});

  await lose(n2);
  await n2.start({ "initial-cluster-token": "other" }).waitForLog(/belongs to another cluster/);
  expect(await n2.isReady()).toBe(false);

  // It may start before the others, and waits for them.
  await Promise.all([lose(n2), n1.stop(), n3.stop()]);
  await n2.start().waitForLog(/^waiting for the other members/);
  for (const member of [n1, n3]) member.start();
  await cluster.ready();
  await n2.process.waitForLog(/recovery is complete/);
  expect(await get(n2, "k")).toBe("v");
}, 120_000);

test("a member that is restored after the others have started is told how to join", async () => {
  const { cluster, folder, settings } = await create(3);
  const [n1, n2, n3] = cluster.members;
  await startAll(cluster, settings);
  await putAndArchive(cluster, folder, "old");
  await lose(n1, n2, n3);
  const initialCluster = new Map(cluster.members.map(({ name, peerUrl }) => [name, peerUrl]));
  const restoreAt = ({ name, dataDir, peerUrl }, to?) =>
    restore(folder, { name, dataDir, peerUrl, initialCluster, initialClusterToken: null }, { to });
  for (const member of [n1, n2]) {
    await restoreAt(member, "latest");
    member.start(settings);
  }
  await until("two members serve", async () => (await n1.isReady()) && n2.isReady());
  await putAndArchive(cluster, folder, "new");
  for (const to of ["latest", undefined])
    await expect(restoreAt(n3, to)).rejects.toThrow("start it empty: quorate serve --name n3");
  n3.start(settings);
  await cluster.ready();
  expect(await get(n3, "k")).toBe("new");

  // Once it has run, the same command restores it after another loss.
  await until("n3 is recorded", async () => {
    const dataDir = join(cluster.folder, "trial");
    return restoreAt({ name: "n3", dataDir, peerUrl: n3.peerUrl }).catch(() => false);
  });
}, 120_000);

test("one set of flags works on the first day, after a recovery, and after a loss", async () => {
  const { cluster, folder, settings } = await create(3);
  const [n1] = cluster.members;
  const restoring = { ...settings, "restore-from": folder };
  await startAll(cluster, restoring);
  await n1.process.waitForLog(/has no backup yet/);
  await putAndArchive(cluster, folder, "first");
  const { revision } = (await call(`${n1.url}/v1/admin/hash`)).body;
  await Promise.all(cluster.members.map((member) => member.kill()));
  await recover(n1);
  n1.start({ ...restoring, "initial-cluster": `n1=${n1.peerUrl}` });
  await until("the recovered node is ready", () => n1.isReady());
  await putAndArchive(cluster, folder, "second");

  await lose(...cluster.members);
  for (const member of cluster.members) member.start({ ...restoring, "restore-to": revision });
  expect(await fatalOf(n1)).toMatch(/restored from .* without --restore-to/);
  n1.start(restoring);
  await cluster.ready();
  expect(await get(n1, "k")).toBe("second");
}, 300_000);

test("a founder does not restore beside running members, and says how to rejoin", async () => {
  const { cluster, folder, settings } = await create(3);
  const [n1, n2, n3] = cluster.members;
  const start = (member, more = {}) => member.start({ ...settings, ...more }, ["initial-cluster"]);
  start(n1);
  await until("the founder is ready", () => n1.isReady());
  await putAndArchive(cluster, folder, "alone");
  for (const member of [n2, n3]) start(member, { join: n1.url });
  await cluster.ready();
  await until("all members vote", async () => {
    const { members } = (await call(`${n1.url}/v1/cluster`)).body;
    return members.filter((each) => each.role === "voter").length === 3;
  });
  await putAndArchive(cluster, folder, "together");

  // At revision 2, the founder was the only member.
  for (const [to, rejoin] of [
    ["latest", () => start(n1, { "restore-from": folder, join: n2.url })],
    ["2", () => n1.start({ ...settings, "initial-cluster-state": "existing" })],
  ]) {
    await lose(n1);
    start(n1, { "restore-from": folder, "restore-to": to });
    expect(await fatalOf(n1)).toMatch(/where nodes with data respond.*--join/);
    await rejoin().waitForLog(/recovery is complete/);
    expect(await get(n1, "k")).toBe("together");
  }

  const { cluster: copy } = await create(1);
  await startAll(copy, { "restore-from": folder });
  await copy.members[0].process.waitForLog(/a separate copy/);

  await lose(n1, n2, n3);
  await start(n1, { "restore-from": folder }).waitForLog(/no node with data responds/);
  await until("the founder is ready", () => n1.isReady());
  expect(await get(n1, "k")).toBe("together");
}, 300_000);
