/** Real members that differ in a setting, as during a rolling change. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { expect, onTestFinished, test } from "vitest";
import { basic, call } from "../support/client.ts";
import { Cluster, type ClusterOptions, type Member, type Settings } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const VALUE = "x".repeat(100_000);

async function startCluster(options: ClusterOptions) {
  const cluster = await Cluster.start(options);
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const restart = async (member: Member, settings: Settings = {}): Promise<void> => {
    await member.stop();
    member.start(settings);
    await cluster.ready();
  };
  return { cluster, restart, members: cluster.members };
}

function put(member: Member, key: string, value: string) {
  return call(`${member.url}/v1/kv/${key}`, { method: "PUT", body: { value } });
}

async function lead(member: Member): Promise<void> {
  await until(`${member.name} leads`, async () => {
    const body = { target: member.name };
    await call(`${member.url}/v1/cluster/leader`, { method: "POST", body });
    return (await member.status())?.role === "leader";
  });
}

test("a small quota on one member refuses growth by name, and keeps the history", async () => {
  const { members, restart } = await startCluster({ settings: { "quota-bytes": "100MB" } });
  const [n1, n2, n3] = members;
  const revision = Number((await put(n1, "setting", "first")).body["mod_revision"]);
  await put(n1, "setting", "second");
  for (let at = 0; at < 20; at++) await put(n1, `data/${at % 5}`, VALUE);
  const firstValue = async () =>
    (await call(`${n1.url}/v1/kv/setting?revision=${revision}`)).body["value"];

  await restart(n3, { "quota-bytes": 600_000 });
  for (const leader of [n1, n3]) {
    await lead(leader);
    await leader.process.waitForLog(/to keep the history: n3 .*600000 bytes, set by --quota-bytes/);
    await until("a refusal that names the member", async () => {
      const { body } = await put(n2, "more", VALUE);
      return body["code"] === "NO_SPACE" && /n3 .* --quota-bytes/.test(JSON.stringify(body));
    });
    expect(await firstValue()).toBe("first");
  }

  await restart(n3);
  await until("writes resume", async () => (await put(n2, "more", VALUE)).status < 300);
  expect(await firstValue()).toBe("first");

  for (const member of members) await restart(member, { "quota-bytes": 700_000 });
  await until("the lower quota", async () => (await n1.status())?.space.quota === 700_000);
  expect((await put(n2, "small", "1")).status).toBeLessThan(300);
  expect(await firstValue()).toBeUndefined();
});

test.for([
  ["the same leader", "n3"],
  ["a new leader", "n2"],
])("a raised retention applies at once under %s, while its member is down", async ([, name]) => {
  const { members, restart } = await startCluster({ settings: { "history-seconds": 1 } });
  const [n1, n2, n3] = members;
  const leader = name === "n3" ? n3 : n2;
  await lead(n3);
  await restart(n1, { "history-seconds": 3_600 });
  const revision = Number((await put(n1, "k", "first")).body["mod_revision"]);
  await put(n1, "k", "second");
  await n1.stop();
  await lead(leader);
  const read = async () => (await call(`${leader.url}/v1/kv/k?revision=${revision}`)).body;
  await sleep(4_000);
  expect(await read()).toMatchObject({ value: "first" });
  await leader.process.waitForLog(/differ in --history-seconds \(n1: 3600, n2: 1, n3: 1\)/);
  n1.start();
  await until("the compaction", async () => (await read())["code"] === "REVISION_COMPACTED");
});

/** The first follower makes the backups. That is n1, while n3 leads. */
async function backingUpAtFirst(first: Settings, others: Settings) {
  const { cluster, members, restart } = await startCluster({ stopped: true });
  const folder = join(cluster.folder, "backups");
  const shared = { "backup-to": folder, "backup-every": "2s", "backup-log-every": "1s" };
  const [n1, n2, n3] = members;
  n1.start({ ...shared, ...first });
  for (const member of [n2, n3]) member.start({ ...shared, ...others });
  await cluster.ready();
  await lead(n3);
  const files = (suffix: string): string[] =>
    (existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: "utf8" }) : [])
      .filter((name) => name.endsWith(suffix))
      .map((name) => join(folder, name));
  return { members, files, restart: (member: Member) => restart(member, { ...shared, ...first }) };
}

test("a member removes no backup that another member keeps", async () => {
  const { members, files, restart } = await backingUpAtFirst({ "backup-keep": 1 }, {});
  const [n1, n2, n3] = members;
  const made = () => n1.process.messages("info").filter((line) => /^backup to .* bytes/.test(line));
  await until("n1 has made four backups", () => made().length >= 4);
  expect(files(".backup").length).toBeGreaterThanOrEqual(4);
  for (const member of [n2, n3]) await restart(member);
  await until("the old backups are removed", () => files(".backup").length <= 2);
});

test("a member without --backup-recipient leaves the backups to those that encrypt", async () => {
  const recipient = await identityToRecipient(await generateIdentity());
  const { members, files } = await backingUpAtFirst({}, { "backup-recipient": recipient });
  await until("there are backups and parts", async () => {
    await put(members[0], "k", "secret");
    return files(".backup").length >= 2 && files(".log").length >= 2;
  });
  for (const path of [...files(".backup"), ...files(".log")])
    expect(readFileSync(path, "latin1")).toMatch(/^age-encryption/);
});

test("a leader's limits for clients do not apply to the writes of other members", async () => {
  const { members, restart } = await startCluster({});
  const [n1, , n3] = members;
  await restart(n3, { "value-bytes": 1_024, "max-txn-ops": 1 });
  await lead(n3);
  expect((await put(n3, "k", VALUE)).body["code"]).toBe("VALUE_TOO_LARGE");
  expect((await put(n1, "k", VALUE)).status).toBeLessThan(300);
  expect((await call(`${n3.url}/v1/kv/k`)).body["value"]).toBe(VALUE);
  const body = { success: ["a", "b"].map((key) => ({ request_put: { key: btoa(key) } })) };
  const statusAt = async ({ url }: Member) =>
    (await call(`${url}/v3/kv/txn`, { method: "POST", body })).status;
  expect([await statusAt(n3), await statusAt(n1)]).toEqual([400, 200]);
});

test("--root-password on one member enables authentication on all", async () => {
  const { members, restart } = await startCluster({});
  const [n1, , n3] = members;
  await restart(n3, { "root-password": "canary" });
  await until("n1 refuses a guest", async () => (await put(n1, "k", "1")).status === 401);
  const request = {
    method: "PUT",
    body: { value: "1" },
    headers: basic("root", "canary"),
  } as const;
  expect((await call(`${n1.url}/v1/kv/k`, request)).status).toBeLessThan(300);
});

test("a member's short --auth-token-ttl ends only the sessions that it has issued", async () => {
  const { members, restart } = await startCluster({ settings: { "root-password": "canary" } });
  const [n1, , n3] = members;
  await restart(n3, { "auth-token-ttl": 1 });
  const signIn = async ({ url }: Member) => {
    const body = { name: "root", password: "canary" };
    const reply = await call(`${url}/v3/auth/authenticate`, { method: "POST", body });
    return String(reply.body["token"]);
  };
  const statusWith = async (authorization: string) => {
    const request = { body: { key: btoa("k") }, headers: { authorization } };
    return (await call(`${n3.url}/v3/kv/put`, { method: "POST", ...request })).status;
  };
  const [long, short] = [await signIn(n1), await signIn(n3)];
  expect(await statusWith(long)).toBe(200);
  // Each use renews a session, so the attempts must be further apart than its lifetime.
  await until("the short session ends", async () => {
    await sleep(1_500);
    return (await statusWith(short)) === 401;
  });
  expect(await statusWith(long)).toBe(200);
});

test("a voter that restarts with a shorter timeout causes no stale lease read", async () => {
  const settings = { "lease-drift": 5 };
  const { cluster, members, restart } = await startCluster({ settings, partitionable: true });
  const [n1, n2, n3] = members;
  const read = () => call(`${n1.url}/v1/kv/k?consistency=lease&timeout=1s`);
  const usesLease = async () => (await read()).headers["quorate-consistency"] === "lease";
  for (const member of members) await restart(member, { "election-ms": 5_000 });
  await lead(n1);
  await put(n1, "k", "old");
  await until("a lease", usesLease);

  await restart(n2, { "lease-drift": "off" });
  await until("no lease beside a voter without --lease-drift", async () => !(await usesLease()));
  for (const member of [n2, n3]) await restart(member);
  await until("a shorter lease", usesLease);
  cluster.isolate(n1);
  await until("a write at the majority", async () => {
    const request = { method: "PUT", body: { value: "new" } } as const;
    return (await call(`${n2.url}/v1/kv/k?timeout=500ms`, request)).status < 300;
  });
  expect((await read()).body["value"]).toBeUndefined();
});
