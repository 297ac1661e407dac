/** Real clusters that archive their log under faults, and restores to random revisions. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { openTarget } from "../../src/backup/targets/open-target.ts";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { ContentHash } from "../../src/service/content-hash.nodejs.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { printed, quorate } from "../cli/run.ts";
import { contentOf } from "../service/backup-helpers.ts";
import { call, put } from "../support/client.ts";
import { Cluster, type Member, type Settings } from "../support/cluster.ts";
import { Prng } from "../support/prng.ts";
import { BUCKET, S3_ENV, s3Missing, startS3 } from "../support/s3-server.ts";
import { sized } from "../support/sized.ts";
import { eventually, until } from "../support/until.ts";

const ageMissing = spawnSync("age", ["--version"]).status === 0 ? null : "age is missing";

async function lagOf({ url }: Member): Promise<number> {
  const metrics = await fetch(`${url}/metrics`).then((response) => response.text());
  return Number(/^quorate_backup_log_lag_seconds (.+)$/m.exec(metrics)?.[1]);
}

async function hashOf({ url }: Member, query = ""): Promise<unknown> {
  const { status, body } = await call(`${url}/v1/admin/hash${query}`);
  expect(status).toBe(200);
  return body["hash"];
}

/** Writes while nodes are killed, wiped and cut off. Returns the hashes at random revisions. */
async function runUnderFaults(random: Prng, settings: Settings, identityFile?: string) {
  await using cluster = await Cluster.start({
    partitionable: true,
    settings: { "backup-log-every": "1s", "snapshot-entries": 20, ...settings },
  });
  const write = async () => {
    const url = `${(await cluster.leader()).url}/v1/kv/k${random.below(9)}`;
    const body = { value: String(random.below(1e6)) };
    const [query, options] = random.pick([
      ["", { method: "PUT", body }],
      ["?ttl=1", { method: "PUT", body }],
      ["", { method: "DELETE" }],
    ]);
    await call(url + query, options).catch(() => {});
  };
  const mark = async () => {
    const { headers } = await eventually(async () => put(await cluster.leader(), "mark", "secret"));
    return Number(headers["quorate-revision"]);
  };
  const location = String(settings["backup-to"]);
  const archived = async () => {
    const revision = await mark();
    const read = () => readStore(location, { revision }, { identityFile }).catch(() => false);
    await until("the archive has the last write", read);
    return revision;
  };
  await until("there is a backup", async () => {
    return (await (await openTarget(location)).list()).length > 0;
  });
  const first = await mark();
  for (let round = 0; round < sized(3, 12); round++) {
    for (let left = random.between(5, 15); left > 0; left--) await write();
    const victim = random.pick([await cluster.leader(), ...cluster.members.slice(0, 2)]);
    if (round % 3 === 1) cluster.isolate(victim);
    else await victim.kill();
    if (round % 3 === 2) victim.wipe();
    await until("another node is the leader", async () => (await cluster.leader()) !== victim);
    for (let left = random.between(20, 40); left > 0; left--) await write();
    cluster.heal();
    if (!victim.isRunning) victim.start();
    await cluster.ready();
    await archived();
  }
  const last = await archived();
  for (const member of cluster.members) await expect.poll(() => lagOf(member)).toBe(0);
  const hashes = new Map<number, unknown>();
  for (const revision of [last, ...Array.from({ length: 12 }, () => random.between(first, last))]) {
    hashes.set(revision, await hashOf(await cluster.leader(), `?revision=${revision}`));
  }
  return hashes;
}

/** Replays each revision offline, and restores a running node to one of them. */
async function expectRestores(from: string, hashes: Map<number, unknown>, identityFile?: string) {
  for (const [revision, expected] of hashes) {
    const { store } = await readStore(from, { revision }, { identityFile });
    const hash = new ContentHash();
    Array.from(store.readAll(store.revision, (page) => hash.add(page)));
    expect([store.revision, hash.finish()]).toEqual([revision, expected]);
  }
  const [revision, expected] = [...hashes].at(-1);
  await using cluster = await Cluster.start({ size: 1, stopped: true });
  const member = cluster.member("n1");
  const flags = ["--name", "n1", "--data-dir", member.dataDir, "--keep-revisions"];
  flags.push("--initial-cluster", cluster.initialCluster, "--to", String(revision));
  if (identityFile !== undefined) flags.push("--identity", identityFile);
  const result = printed(await quorate(["restore", from, ...flags]));
  expect(result).toMatchObject({ revision, time: expect.stringMatching(/Z$/) });
  member.start();
  await cluster.ready();
  expect(await hashOf(member, `?revision=${revision}`)).toBe(expected);
}

test("a log archive in a folder restores the exact state at random revisions", async () => {
  const folder = temporaryFolder();
  await expectRestores(folder, await runUnderFaults(new Prng("folder"), { "backup-to": folder }));
});

test("a cluster that stops before its first backup makes one", async () => {
  const folder = temporaryFolder();
  const settings = { "backup-to": folder, "backup-log-every": "1h", "stop-timeout": "60s" };
  await using cluster = await Cluster.start({ settings });
  const { headers } = await put(await cluster.leader(), "last", "write");
  await Promise.all(cluster.members.map((member) => member.stop()));
  expect((await readStore(folder, "latest")).revision).toBe(Number(headers["quorate-revision"]));
});

test("a clean shutdown archives the last writes", async () => {
  const folder = temporaryFolder();
  const settings = { "backup-to": folder, "backup-log-every": "1s" };
  await using cluster = await Cluster.start({ size: 1, settings });
  const member = cluster.member("n1");
  await eventually(() => readStore(folder, "latest"));
  await member.stop();
  member.start({ "backup-log-every": "1h" });
  await cluster.ready();
  const { headers } = await put(member, "last", "write");
  await member.stop();
  expect((await readStore(folder, "latest")).revision).toBe(Number(headers["quorate-revision"]));
});

test("writes that snapshots have replaced are archived after a crash", async () => {
  const folder = temporaryFolder();
  const settings = { "backup-to": folder, "backup-log-every": "1s", "snapshot-bytes": 1_048_576 };
  await using cluster = await Cluster.start({ size: 1, settings });
  const member = cluster.member("n1");
  await eventually(() => readStore(folder, "latest"));
  await member.stop();
  // This location stands for one that is down.
  member.start({ "backup-to": "/dev/null/backups" });
  await cluster.ready();
  for (let left = 30; left > 0; left--) await put(member, "large", "x".repeat(500_000));
  await member.kill();
  member.start(settings);
  await cluster.ready();
  await expect.poll(() => lagOf(member)).toBe(0);
  for (const revision of [2, 15, 31])
    expect((await readStore(folder, { revision })).revision).toBe(revision);
});

test.skipIf(s3Missing ?? ageMissing)(
  "an encrypted log archive in S3 restores random revisions, and the age tool can decrypt it",
  async () => {
    for (const [name, value] of Object.entries(S3_ENV)) vi.stubEnv(name, value);
    onTestFinished(() => void vi.unstubAllEnvs());
    const s3 = await startS3();
    onTestFinished(() => s3.stop());
    const identityFile = join(temporaryFolder(), "key.txt");
    execFileSync("age-keygen", ["-o", identityFile], { stdio: "ignore" });
    const [recipient = ""] = /age1\w+/.exec(readFileSync(identityFile, "utf8")) ?? [];
    const location = `s3://${BUCKET}/archived?endpoint=${s3.url}`;
    const settings = { "backup-to": location, "backup-recipient": recipient };
    await expectRestores(
      location,
      await runUnderFaults(new Prng("S3"), settings, identityFile),
      identityFile,
    );

    const target = await openTarget(location);
    const [{ name }] = await target.list();
    const input = await buffer(await target.read(name));
    const decrypted = execFileSync("age", ["--decrypt", "-i", identityFile], { input });
    const file = `s3://${BUCKET}/archived/${name}?endpoint=${s3.url}`;
    const { store } = await readStore(file, undefined, { identityFile });
    expect(contentOf(decrypted).store.digest).toBe(store.digest);
  },
);
