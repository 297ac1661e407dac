/** Scheduled backups with `--backup-to`, and restores from them. */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { printed, quorate } from "../cli/run.ts";
import { call, get, put } from "../support/client.ts";
import { Cluster, type ClusterOptions, type Member, type Settings } from "../support/cluster.ts";
import { eventually, until } from "../support/until.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-places-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function start(settings: Settings, options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await Cluster.start({ ...options, settings });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  return cluster;
}

/** The log messages of all members about their backups. */
const made = (cluster: Cluster) => cluster.members.flatMap(linesOf);
const linesOf = (member: Member) => {
  return member.process.messages("info").filter((line) => line.startsWith("backup to "));
};

/** Restores a single node from the newest backup in `from`, and reads a key. */
async function restored(from: string, key: string): Promise<string> {
  const cluster = await start({}, { size: 1, stopped: true });
  const member = cluster.member("n1");
  const flags = ["--name", "n1", "--data-dir", member.dataDir];
  const args = ["restore", from, ...flags, "--initial-cluster", cluster.initialCluster];
  printed(await quorate(args));
  member.start();
  await cluster.ready();
  return get(member, key);
}

test("scheduled backups continue after the node that made them is killed", async () => {
  const place = join(folder, "shared");
  const settings = { "backup-to": place, "backup-every": "2s", "backup-keep": 2 };
  const cluster = await start(settings);
  await until("there are two backups", () => made(cluster).length >= 2);
  const maker = cluster.members.find((member) => linesOf(member).length > 0);
  await maker?.kill();
  // A partial backup of the killed node is kept for ten minutes.
  const abandoned = readdirSync(place).filter((name) => name.endsWith(".tmp"));
  const files = () =>
    readdirSync(place).filter((name) => !abandoned.includes(name) && !name.endsWith(".archive"));
  const leader = await cluster.leader();
  await eventually(() => put(leader, "late", "is there"));
  const before = made(cluster).length;
  await until("other nodes make backups", () => made(cluster).length >= before + 2);
  await until("old backups are removed", () => files().length === 2);
  const { body } = await call(`${leader.url}/v1/overview`);
  expect(body["store"]).toMatchObject({ last_backup: expect.stringMatching(/Z$/) });
  const metrics = await fetch(`${leader.url}/metrics`).then((reply) => reply.text());
  expect(metrics).toMatch(/^quorate_backup_last_success_timestamp_seconds \d{10}/m);
  for (const member of cluster.members) await member.kill();
  expect(await restored(place, "late")).toBe("is there");
});

test("a failed scheduled backup is logged and retried", async () => {
  const place = join(folder, "later");
  writeFileSync(place, "this is a file");
  const cluster = await start(
    { "backup-to": place, "backup-every": "1s", "ignore-backups": "all" },
    { size: 1 },
  );
  const { process } = cluster.member("n1");
  const line = /^backup to \S+later failed: ENOTDIR.*; retrying$/;
  await until("the failure is logged", () =>
    process.messages("warn").some((each) => line.test(each)),
  );
  const metrics = await fetch(`${cluster.member("n1").url}/metrics`).then((reply) => reply.text());
  expect(metrics).toMatch(/^quorate_backup_last_success_timestamp_seconds 0$/m);
  rmSync(place);
  await until("there is a backup", () => made(cluster).length > 0);
});
