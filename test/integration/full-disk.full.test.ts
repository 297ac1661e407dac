/** Full disks and quotas: no data is lost, and deletes free space. */
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { call, keyUrl, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { canMount, SmallDisk } from "../support/small-disk.ts";
import { until } from "../support/until.ts";

const MIB = 1024 * 1024;
const DISK_MIB = 60;
const WRITERS = 8;
const LARGE = "x".repeat(MIB);

test("a node whose data exceeds a lowered quota accepts writes again after deletes", async () => {
  const cluster = await Cluster.start({ size: 1 });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const [node] = cluster.members as [Member];
  for (let i = 0; i < 20; i++) await put(node, `key${i}`, LARGE);
  await node.stop();
  node.start({ "disk-quota-bytes": 16 * MIB });
  await cluster.ready();
  const add = () => call(keyUrl(node, "new"), { method: "POST", body: { value: "v" } });
  await until("puts are refused", async () => (await add()).status === 507);
  for (let i = 0; i < 20; i++) await call(keyUrl(node, `key${i}`), { method: "DELETE" });
  const { body } = await call(`${node.url}/v1/status`);
  const { revision } = body;
  // Without a compaction, deleted values would stay on disk for some minutes.
  await call(`${node.url}/v1/admin/compact`, { method: "POST", body: { revision } });
  await until("puts succeed again", async () => (await add()).status < 300);
});

describe.skipIf(!canMount())("three nodes with small disks (needs root)", () => {
  let cluster: Cluster;
  let disks: SmallDisk[] = [];
  beforeEach(async () => {
    cluster = await Cluster.start({ stopped: true });
    disks = cluster.members.map(({ dataDir }) => new SmallDisk(dataDir, DISK_MIB));
    for (const member of cluster.members) member.start();
    await cluster.ready();
  });
  afterEach(async () => {
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const disk of disks.splice(0)) disk[Symbol.dispose]();
    await cluster[Symbol.asyncDispose]();
  });

  const anyMember = (at: number) => cluster.members[at % cluster.members.length] as Member;

  /** Writes distinct keys until every writer gets 507. Returns the acknowledged keys. */
  async function fillWithKeys(): Promise<string[]> {
    const acknowledged: string[] = [];
    const write = async (writer: number) => {
      for (let i = 0; ; i++) {
        const key = `large/${writer}/${i}`;
        const url = keyUrl(anyMember(writer), key);
        const { status } = await call(url, { method: "POST", body: { value: LARGE } });
        if (status === 507) return;
        if (status === 200) acknowledged.push(key);
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
    return acknowledged;
  }

  async function remove(url: string): Promise<void> {
    const reply = async () => {
      const { status, body } = await call(url, { method: "DELETE" });
      return status < 300 || status === 404 ? "deleted" : body;
    };
    await expect.poll(reply, { timeout: 120_000 }).toBe("deleted");
  }

  async function canWrite(): Promise<void> {
    await until("puts succeed again", async () => {
      const url = keyUrl(anyMember(0), "again");
      return (await call(url, { method: "POST", body: { value: LARGE } })).status === 200;
    });
  }

  test("nodes whose disks are full of keys refuse puts until keys are deleted", async () => {
    const keys = await fillWithKeys();
    expect(keys.length).toBeGreaterThan(DISK_MIB / 6);
    // This limit holds at any write rate. More keys could leave no space for the next snapshot.
    expect(keys.length).toBeLessThanOrEqual(DISK_MIB / 4);
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const member of cluster.members) member.start();
    await cluster.ready();
    for (const [at, key] of keys.entries()) {
      const { status, body } = await call(keyUrl(anyMember(at), key));
      expect([status, String(body["value"]).length]).toEqual([200, MIB]);
    }
    // Use one request. With several, each would free the space of the previous delete.
    await remove(`${anyMember(0).url}/v1/kv?prefix=large/`);
    await canWrite();
  });

  test("nodes can restart and delete keys after unrelated files fill the disk", async () => {
    for (let i = 0; i < 5; i++) await put(anyMember(i), `key${i}`, LARGE);
    await until("all nodes have a reserve file", () =>
      disks.every((disk) => disk.freeBytes < 55 * MIB),
    );
    for (const disk of disks) disk.fill();
    await remove(keyUrl(anyMember(0), "key0"));
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const member of cluster.members) member.start();
    await cluster.ready();
    await remove(keyUrl(anyMember(0), "key1"));
    await until("puts are refused", async () => {
      const reply = await call(keyUrl(anyMember(1), "new"), {
        method: "POST",
        body: { value: "v" },
      });
      return reply.status === 507;
    });
    for (const disk of disks) disk.clear();
    await canWrite();
    expect((await call(keyUrl(anyMember(2), "key4"))).status).toBe(200);
  });

  test("puts continue beside a leader whose disk is full, and it catches up later", async () => {
    for (let i = 0; i < 5; i++) await put(anyMember(i), `key${i}`, LARGE);
    const at = cluster.members.indexOf(await cluster.leader());
    const [full, healthy] = [anyMember(at), anyMember(at + 1)];
    disks[at].fill();
    await until("another member leads", async () => (await cluster.leader()) !== full);
    // This is more than the reserve, so the writes of the full node wait for space.
    for (let i = 0; i < 5; i++) await put(healthy, `more${i}`, LARGE);
    await until("it is not ready", async () => (await fetch(`${full.url}/readyz`)).status === 503);
    expect(full.isRunning).toBe(true);
    disks[at].clear();
    await cluster.ready();
    expect((await call(keyUrl(full, "more4"))).body["value"]).toHaveLength(MIB);
  });
});
