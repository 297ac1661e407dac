/** The warning about space and `quorate du` name whatever fills the quota. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/client.ts";
import { watchSpace } from "../../src/server/monitoring/space-monitor.ts";
import { startEtcdSite } from "../etcd/api/etcd-site.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { putOf, within } from "../service/lab.ts";
import { inProcess } from "./in-process.ts";

const QUOTA_BYTES = 20_000;
const VALUE = "x".repeat(500);
const TTL_MS = 3_600_000;

/** Each function adds a little of one kind of data. */
const ADD = {
  keys: (service, at) => service.write(putOf(`app/${at}`, VALUE), within()),
  history: (service) => service.write(putOf("app/0", VALUE), within()),
  leases: (service, at) => service.write({ type: "grant", id: at + 1, ttlMs: TTL_MS }, within()),
  ttls: (service, at) =>
    service.write({ ...putOf(`app/${at}`, ""), lease: { kind: "ttl", ttlMs: TTL_MS } }, within()),
  users: (service, at) => service.users.add(`user-${at}`, null, within()),
};

async function start(flags = {}) {
  const etcd = await startEtcdSite();
  onTestFinished(() => etcd.close());
  const { service } = etcd;
  const quota = { bytes: QUOTA_BYTES, isDiskLow: false, keepsHistory: true, ...flags };
  await service.write({ type: "quota", ...quota }, within());
  await service.write(putOf("config/a", "needed"), within());
  const cli = (...args) => inProcess(args, { env: { QUORATE_ENDPOINTS: etcd.url } });
  return { service, cli, url: etcd.url };
}

async function fill(service, add) {
  for (let at = 0; service.storeStatus().usedBytes < 0.85 * QUOTA_BYTES; at++) {
    await add(service, at);
  }
}

function loggedWarning(service): Promise<string> {
  const { promise, resolve: warn } = Promise.withResolvers<string>();
  const jobs = { every: (_name, _ms, step) => step() };
  const opened = { headroom: { isLow: false, check() {} } };
  watchSpace({ opened, service }, { log: { warn }, jobs, monitoring: {} });
  return promise;
}

test.for([
  ["keys", "keys", "delete keys", true],
  ["history", "history", "compact the history", true],
  ["leases", "leases and TTLs", "revoke leases", false],
  ["ttls", "leases and TTLs", "revoke leases or delete keys with a TTL", true],
  ["users", "users, roles and tokens", "delete users", false],
])("a quota full of %s is explained", async ([kind, name, remedy, namesPrefixes]) => {
  const { service, cli } = await start();
  await fill(service, ADD[kind]);
  const logged = await loggedWarning(service);
  for (const warning of [logged, service.checks().at(-1).why]) {
    expect(warning).toMatch(new RegExp(`is used \\(\\d+ bytes for ${name}\\b`));
    expect(warning).toContain(`refused: ${remedy}`);
  }
  expect(logged.includes("The largest prefixes")).toBe(namesPrefixes);
  const note = new RegExp(`the cluster uses \\d+ kB of its quota of 20 kB: \\d+ kB for ${name}\\b`);
  expect(await cli("du", "config/")).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(note),
  });
});

test("a refused write points to the command that names what fills the quota", async () => {
  const { service, cli } = await start();
  await fill(service, ADD.leases);
  expect(await cli("put", "key", "x".repeat(QUOTA_BYTES / 2))).toMatchObject({
    code: 3,
    stderr: expect.stringMatching(/NO_SPACE.*quorate du/),
  });
});

test.for([{}, { countsLikeEtcd: true }, { keepsHistory: false }])(
  "the parts in the status add up to the used space with %j",
  async (flags) => {
    const { service, url } = await start(flags);
    for (const [at, add] of Object.values(ADD).entries()) await add(service, at * 100);
    const { space } = await (await fetch(`${url}/v1/status`)).json();
    const client = new QuorateClient({ endpoints: [url] });
    onTestFinished(() => client.close());
    expect((await client.statusOf(url)).space.usedBy).toEqual(space.used_by);
    const { keys, history, leases, users } = space.used_by;
    expect(keys + history + leases + users).toBe(space.used);
    expect(Math.min(keys, leases, users)).toBeGreaterThan(0);
    expect(history > 0).toBe(!("keepsHistory" in flags));
  },
);

test("with enough space, only a table of all keys has the note", async () => {
  const { service, cli } = await start();
  await ADD.leases(service, 0);
  const parts = "542 B of its quota of 20 kB: 400 B for leases and TTLs, 142 B for keys\n";
  expect((await cli("du", "-o", "table")).stderr).toBe(`quorate: the cluster uses ${parts}`);
  expect((await cli("du", "-o", "json")).stderr).toBe("");
  expect((await cli("du", "config/", "-o", "table")).stderr).toBe("");
  const backup = join(temporaryFolder(), "backup");
  await cli("backup", backup);
  expect((await cli("du", "--file", backup, "-o", "table")).stderr).toContain(parts);
});
