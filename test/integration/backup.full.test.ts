/** Backup and restore of real clusters, and recovery from a single surviving node. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { QuorateClient, type WatchEvent } from "../../src/client/index.ts";
import { printed, quorate } from "../cli/run.ts";
import { contentOf } from "../service/backup-helpers.ts";
import { call, get, put } from "../support/client.ts";
import { Cluster, ELECTION_MS, type Member, serve } from "../support/cluster.ts";
import { RecordingWriters } from "./recording-writers.ts";
import { until } from "../support/until.ts";

const LOSS = "--i-accept-data-loss";
const clusters: Cluster[] = [];

afterEach(async () => {
  for (const cluster of clusters.splice(0)) await cluster[Symbol.asyncDispose]();
});

async function start(options?: Parameters<typeof Cluster.start>[0]): Promise<Cluster> {
  const cluster = await Cluster.start(options);
  clusters.push(cluster);
  return cluster;
}

async function json(member: Member, path: string): Promise<Readonly<Record<string, unknown>>> {
  const reply = await call(`${member.url}${path}`);
  if (reply.status !== 200) throw new Error(`${path}: ${JSON.stringify(reply.body)}`);
  return reply.body;
}

/** The state hash of each running member, at `revision` or at the current revision. */
function hashes(cluster: Cluster, revision?: number) {
  const query = revision === undefined ? "" : `?revision=${revision}`;
  return Promise.all(
    cluster.running.map(async (member) => {
      return (await json(member, `/v1/admin/hash${query}`))["hash"];
    }),
  );
}

/** Saves a backup to a file through this member. */
async function backUp(member: Member, file: string) {
  return printed(await quorate(["backup", file, "--endpoints", member.url]));
}

function flagsOf(cluster: Cluster, member: Member): string[] {
  const flags = { name: member.name, "data-dir": member.dataDir };
  const all = { ...flags, "initial-cluster": cluster.initialCluster };
  return Object.entries(all).flatMap(([flag, value]) => [`--${flag}`, value]);
}

/** Restores the data directories of a cluster that has never run, and starts the cluster. */
async function restoreAll(cluster: Cluster, file: string) {
  for (const member of cluster.members) {
    printed(await quorate(["restore", file, ...flagsOf(cluster, member)]));
  }
  for (const member of cluster.members) member.start();
  await cluster.ready();
}

const urlOf = ({ url }: Member) => url;

/** Skips to the next event of this type. */
async function nextOf(events: AsyncIterator<WatchEvent>, type: WatchEvent["type"]) {
  for (;;) {
    const { value, done } = await events.next();
    if (done === true) throw new Error(`the watch has ended before ${type}`);
    if (value.type === type) return value;
  }
}

test("a backup taken under load restores to a new cluster, and old watches reset", async () => {
  const old = await start({ settings: { "snapshot-entries": 200 } });
  const [first, second, third] = old.members;
  if (first === undefined || second === undefined || third === undefined) {
    throw new Error("too few members");
  }
  const lease = await call(`${first.url}/v1/leases`, { method: "POST", body: { ttl: 3_600 } });
  await call(`${first.url}/v1/kv/leased?lease=${String(lease.body["id"])}`, {
    method: "PUT",
    body: { value: "1" },
  });
  const key = { "idempotency-key": "count-once" };
  const increment = { method: "POST", headers: key, body: {} } as const;
  const counted = await call(`${first.url}/v1/kv/counter/increment`, increment);
  const fresh = await start({ stopped: true });
  const client = new QuorateClient({ endpoints: [...old.members, ...fresh.members].map(urlOf) });
  onTestFinished(() => client.close());
  const watch = client.watch({ prefix: "w/" });
  expect((await watch.next()).value).toMatchObject({ type: "progress" });
  const writers = new RecordingWriters(old.members, 6);
  await writers.more(300);
  const file = join(old.folder, "backup");
  const { revision } = await backUp(second, file);
  await writers.more(50);
  await writers.stop();
  const { store } = contentOf(readFileSync(file));
  expect(store.revision).toBe(revision);

  const [oldHash, ...same] = await hashes(old, Number(revision));
  expect(same).toEqual([oldHash, oldHash]);

  // A client sees a revision that is newer than the backup.
  const { headers: last } = await put(first, "w/lost", "1");
  const seen = Number(last["quorate-revision"]);
  for (const member of old.members) await member.stop();
  await restoreAll(fresh, file);
  expect(await hashes(fresh)).toEqual([oldHash, oldHash, oldHash]);

  const [one] = fresh.members;
  if (one === undefined) throw new Error("no members");
  const kept = await json(one, `/v1/leases/${String(lease.body["id"])}?keys`);
  expect(kept).toMatchObject({ keys: ["leased"], ttl_ms: 3_600_000 });
  const again = await call(`${one.url}/v1/kv/counter/increment`, increment);
  expect(again.headers["idempotency-replayed"]).toBe("true");
  expect(again.body).toEqual(counted.body);
  // Every member refuses revisions of the old cluster, in watches and in long polls.
  for (const member of fresh.members) {
    for (const path of [`watch?prefix=w/&since=${seen}`, `kv?prefix=w/&since=${seen}&wait=30s`]) {
      const reply = await call(`${member.url}/v1/${path}`);
      expect(reply).toMatchObject({ status: 410, body: { code: "REVISION_COMPACTED" } });
    }
  }
  const { headers } = await put(one, "w/new", "1");
  expect(Number(headers["quorate-revision"])).toBeGreaterThan(seen + 1e12);
  // The client's watch moves to the new cluster, reports a reset, and continues.
  const reset = await nextOf(watch, "reset");
  expect(reset.revision).toBeGreaterThan(seen + 1e12);
  const { items } = await client.list({ prefix: "w/", limit: 1 });
  expect(await nextOf(watch, "put")).toMatchObject({ key: items[0]?.key });
  await nextOf(watch, "synced");
  await call(`${one.url}/v1/kv/w/new`, { method: "DELETE" });
  expect(await nextOf(watch, "delete")).toMatchObject({ key: "w/new" });

  // The restored cluster survives the loss of a member, and a full restart.
  await one.kill();
  await fresh.leader();
  await put(fresh.member("n2"), "with two", "of three");
  for (const member of fresh.running) await member.stop();
  for (const member of fresh.members) member.start();
  await fresh.ready();
  for (const member of fresh.members) expect(await get(member, "with two")).toBe("of three");
});

test("restore refuses a damaged backup, and creates no data directory", async () => {
  const cluster = await start({ size: 1 });
  const member = cluster.member("n1");
  await put(member, "a", "1");
  const file = join(cluster.folder, "backup");
  await backUp(member, file);
  const bytes = readFileSync(file);
  bytes[bytes.length - 20] = (bytes.at(-20) ?? 0) ^ 1;
  writeFileSync(file, bytes);
  const dataDir = join(cluster.folder, "new");
  const { code, stderr } = await quorate(["restore", file, "--data-dir", dataDir]);
  expect(stderr).toMatch(/^quorate: .*backup is damaged or incomplete .*take another backup\n$/);
  expect(code).toBe(3);
  expect(existsSync(dataDir)).toBe(false);
});

test("disaster recovery makes a survivor a one-node cluster, isolated from old peers", async () => {
  const cluster = await start();
  const [survivor, ...others] = cluster.members;
  if (survivor === undefined) throw new Error("no members");
  for (let at = 0; at < 20; at++) await put(survivor, `k${at}`, String(at));
  const before = await json(survivor, "/v1/admin/hash");
  await Promise.all(cluster.members.map((member) => member.kill()));
  const flags = ["--name", survivor.name, "--data-dir", survivor.dataDir];
  const recovered = await quorate(["recover", ...flags, LOSS]);
  expect(recovered.stderr).toContain("LOST: all writes acknowledged after entry");
  expect(recovered.code).toBe(0);

  // The node refuses the old --initial-cluster. Without the flag, it uses its stored members.
  const mistaken = survivor.start();
  expect((await mistaken.exited).code).toBe(1);
  expect(mistaken.messages("fatal").join()).toMatch(/omit --initial-cluster/);
  const [, peer = ""] = /http:\/\/([^,]*)/.exec(cluster.initialCluster) ?? [];
  const alone = serve({
    name: survivor.name,
    "data-dir": survivor.dataDir,
    "client-listen": new URL(survivor.url).host,
    "peer-listen": peer,
    "election-ms": ELECTION_MS,
  });
  onTestFinished(() => alone.kill());
  await until("the node is ready", () => survivor.isReady());
  const after = await json(survivor, "/v1/admin/hash");
  expect(after["hash"]).toBe(before["hash"]);
  // Clients may have seen revisions that the survivor lacks, so all old revisions are refused.
  const since = Number(before["revision"]) + 1;
  const late = await call(`${survivor.url}/v1/watch?prefix=&since=${since}`);
  expect(late).toMatchObject({ status: 410, body: { code: "REVISION_COMPACTED" } });
  await put(survivor, "after", "alone");

  // The abandoned members form their own cluster, without the survivor.
  for (const other of others) other.start();
  await until("the others have a leader", async () => {
    const statuses = await Promise.all(others.map((other) => other.status()));
    return statuses.some((status) => status?.role === "leader");
  });
  await put(survivor, "still", "alone");
  const [other] = others;
  if (other === undefined) throw new Error("no members");
  expect(await get(other, "after")).toBe("");
  expect(await get(survivor, "still")).toBe("alone");
  expect((await survivor.status())?.role).toBe("leader");
});

test("after disaster recovery from a non-founding member, new nodes can join", async () => {
  const cluster = await start({ size: 1 });
  const [founder] = cluster.members;
  if (founder === undefined) throw new Error("no members");
  const survivor = await cluster.createJoiner("n2");
  survivor.start();
  await until("the node is ready", () => survivor.isReady());
  // Writes more than fits into one append, so that the joining node sees the old configuration
  // first.
  for (let at = 0; at < 8; at++) await put(survivor, `large/${at}`, "x".repeat(700_000));
  await Promise.all(cluster.members.map((member) => member.kill()));
  const flags = ["--name", survivor.name, "--data-dir", survivor.dataDir];
  expect((await quorate(["recover", ...flags, LOSS])).code).toBe(0);
  survivor.start({}, ["join"]);
  await until("the survivor is ready", () => survivor.isReady());
  const joiner = await cluster.createJoiner("n3");
  joiner.start();
  await until("the joining node is ready", () => joiner.isReady());
  await put(joiner, "after", "all");
  expect(await get(survivor, "after")).toBe("all");
  expect((await get(joiner, "large/7")).length).toBe(700_000);
});
