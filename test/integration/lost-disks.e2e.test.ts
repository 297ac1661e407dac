/** A node that has lost its disk never passes off an empty or older state as its cluster's. */
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { recover } from "../../src/server/offline/recover.ts";
import { readRestorable, restore } from "../../src/server/offline/restore.ts";
import { quorate } from "../cli/run.ts";
import { call, get, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const idOf = async ({ url }) => String((await call(`${url}/v1/cluster`)).body["cluster_id"]);

async function create(size, hasBackups = false) {
  const cluster = await Cluster.start({ size, stopped: true });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const folder = join(cluster.folder, "backups");
  const settings = hasBackups ? { "backup-to": folder, "backup-log-every": "1s" } : {};
  return { cluster, folder, settings };
}

async function grow(cluster, settings = {}) {
  for (const name of ["n2", "n3"]) {
    (await cluster.createJoiner(name, settings)).start();
    await cluster.ready();
  }
  const voters = () => Promise.all(cluster.members.map((member) => member.status()));
  await until("all are voters", async () => (await voters()).every((s) => s?.voters.length === 3));
}

async function lose(member) {
  await member.kill();
  member.wipe();
}

async function untilArchived(folder, member) {
  const { revision } = (await call(`${member.url}/v1/admin/hash`)).body;
  await until("the write is archived", async () => {
    const content = await readRestorable(folder, { to: "latest" }).catch(() => null);
    return content?.store.revision === revision;
  });
}

/** Resolves to what the restarted node ends up doing. Fails if it denies the key meanwhile. */
function outcomeOf(member, { mayDenyAtFirst = false } = {}) {
  return until("the node has settled", async () => {
    if (!member.isRunning) return "exits";
    const lines = member.process.lines.map(({ msg }) => msg).join("\n");
    const read = await call(`${member.url}/v1/kv/key?timeout=500ms`).catch(() => null);
    if (read?.status === 404 && !mayDenyAtFirst) return "serves an empty cluster";
    if (read?.status === 200) return read.body["value"] === "precious" ? "rebuilds" : "is older";
    if (read?.status === 503 && /another cluster/.test(read.body["error"]))
      return "refuses clients";
    return /waiting for the other members/.test(lines) && read?.status === 503 ? "waits" : null;
  });
}

test.each([
  ["with the others", "without backups", "up", "rebuilds"],
  ["with the others", "without backups", "down", "waits"],
  ["with the others", "with backups", "up", "rebuilds"],
  ["with the others", "with backups", "down", "waits"],
  ["alone", "without backups", "up", "refuses clients"],
  ["alone", "with backups", "up", "exits"],
  ["alone", "with backups", "down", "exits"],
  // Nothing can tell this node about its cluster, until a peer returns.
  ["alone", "without backups", "down", "serves an empty cluster"],
])("a node that founded its cluster %s, %s, with its peers %s, %s", async (...row) => {
  const [founded, backups, peers, expected] = row;
  const { cluster, folder, settings } = await create(
    founded === "alone" ? 1 : 3,
    backups === "with backups",
  );
  const [n1] = cluster.members;
  for (const member of cluster.members) member.start(settings);
  await cluster.ready();
  if (founded === "alone") await grow(cluster, settings);
  await put(n1, "key", "precious");
  if (backups === "with backups") await untilArchived(folder, n1);
  const others = cluster.members.filter((member) => member !== n1);
  if (peers === "down") await Promise.all(others.map((member) => member.kill()));
  await lose(n1);

  // Beyond loopback, the node waits for a call of its peers. The timeout suits a busy machine.
  const port = new URL(n1.peerUrl).port;
  const open = { "peer-listen": `0.0.0.0:${port}`, "peer-url": n1.peerUrl };
  n1.env["QUORATE_INSECURE"] = "true";
  n1.start({
    ...settings,
    ...open,
    ...(expected === "refuses clients" && { "election-ms": 30_000 }),
  });
  if (expected === "rebuilds") await cluster.ready();
  expect(await outcomeOf(n1)).toBe(expected);
  if (expected !== "serves an empty cluster") return;
  for (const member of others) member.start();
  expect(await outcomeOf(n1, { mayDenyAtFirst: true })).toBe("refuses clients");
});

test.each(["up", "down"])(
  "a node that joined never starts empty, with its peers %s",
  async (peers) => {
    const { cluster } = await create(1);
    cluster.members[0].start();
    await cluster.ready();
    await grow(cluster);
    const [n1, n2, n3] = cluster.members;
    await put(n1, "key", "precious");
    if (peers === "down") await Promise.all([n1.kill(), n2.kill()]);
    await lose(n3);
    n3.start();
    if (peers === "down") {
      const read = await until("it listens", () => call(`${n3.url}/v1/kv/key`).catch(() => null));
      expect(read.status).toBe(503);
    } else {
      await cluster.ready();
      expect(await get(n3, "key")).toBe("precious");
    }
  },
);

const EXISTING = { "initial-cluster-state": "existing" };

test.each([
  [["n1"], "without backups"],
  [["n1", "n2"], "without backups"],
  [["n2", "n3"], "with backups"],
])("founders start after %j were restarted early by a script, %s", async (early, backups) => {
  const { cluster, settings } = await create(3, backups === "with backups");
  const isEarly = ({ name }) => early.includes(name);
  for (const member of cluster.members.filter(isEarly)) {
    await member.start(settings).waitForLog(/^waiting for the other members/);
    await member.kill();
  }
  for (const member of cluster.members)
    member.start({ ...settings, ...(isEarly(member) && EXISTING) });
  await cluster.ready();
  await put(cluster.members[0], "key", "precious");
  for (const member of cluster.members) expect(await get(member, "key")).toBe("precious");
});

test("a lone founder that a script restarts during its check of the backups starts", async () => {
  const { cluster, folder, settings } = await create(1, true);
  const [n1] = cluster.members;
  writeFileSync(folder, "a file where the folder belongs");
  await n1.start(settings).waitForLog(/--ignore-backups all/);
  await n1.kill();
  rmSync(folder);
  n1.start({ ...settings, ...EXISTING });
  await cluster.ready();
});

test.each([
  ["the last has backups", ["none", "none", "shared"]],
  ["the first ignores all backups", ["ignoring", "shared", "shared"]],
  ["the first has another location", ["own", "shared", "none"]],
])("founders of which %s start empty only on their first day", async (_, kinds) => {
  const { cluster, folder, settings } = await create(3, true);
  const own = `${folder}.own`;
  const byKind = {
    none: {},
    shared: settings,
    ignoring: { ...settings, "ignore-backups": "all" },
    own: { ...settings, "backup-to": own },
  };
  const startAll = (more = {}) =>
    cluster.members.map((member, at) => member.start({ ...byKind[kinds[at]], ...more }));
  startAll();
  await cluster.ready();
  await put(cluster.members[0], "key", "precious");
  await untilArchived(folder, cluster.members[0]);
  await Promise.all(cluster.members.map(lose));
  rmSync(own, { recursive: true, force: true });

  const keeper = cluster.members[kinds.indexOf("shared")];
  await startAll()[kinds.indexOf("shared")].exited;
  expect(keeper.process.messages("fatal").join()).toContain("has backups of cluster");
  await keeper.start({ ...settings, "restore-from": folder }).exited;
  expect(keeper.process.messages("fatal").join()).toMatch(/only n1 can restore.*same.*copy/);
  for (const member of cluster.members) expect(await member.isReady()).toBe(false);

  await Promise.all(cluster.members.map((member) => member.kill()));
  startAll({ "restore-from": folder });
  await cluster.ready();
  expect(await get(keeper, "key")).toBe("precious");
});

/** Returns a grown cluster whose first node has founded a second one, with a key of its own. */
async function split() {
  const { cluster } = await create(1);
  const [n1] = cluster.members;
  n1.start();
  await cluster.ready();
  await grow(cluster);
  await put(n1, "key", "precious");
  const id = await idOf(n1);
  const others = cluster.members.slice(1);
  await Promise.all(others.map((member) => member.kill()));
  await lose(n1);
  n1.start();
  await cluster.ready();
  await put(n1, "own", "kept");
  return { cluster, n1, others, id };
}

test("a lone founder that was called stays closed after a restart, and can rejoin", async () => {
  const { cluster, n1, others, id } = await split();
  const watch = await fetch(`${n1.url}/v1/watch?key=own`);
  for (const member of others) member.start();
  await watch.text().catch(() => "");
  await n1.process.waitForLog(new RegExp(`--join.*--ignore-callers=${id}`));
  await n1.process.waitForLog(/persists across restarts/);
  await Promise.all(cluster.members.map((member) => member.kill()));

  n1.start();
  expect(await outcomeOf(n1)).toBe("refuses clients");
  expect(await n1.isReady()).toBe(false);
  const write = await call(`${n1.url}/v3/kv/put`, { method: "POST", body: { key: btoa("a") } });
  expect(write.status).toBe(503);

  await n1.kill();
  renameSync(n1.dataDir, `${n1.dataDir}.aside`);
  for (const member of others) member.start();
  n1.start({ join: others[0].url }, ["initial-cluster"]);
  await cluster.ready();
  expect(await get(n1, "key")).toBe("precious");
});

test("in a cluster of two, a lone founder rejoins after a recovery, as it advises", async () => {
  const { cluster } = await create(1);
  const [n1] = cluster.members;
  n1.start();
  await cluster.ready();
  const n2 = await cluster.createJoiner("n2");
  n2.start();
  await until("both are voters", async () => (await n2.status())?.voters?.length === 2);
  await put(n2, "key", "precious");
  await lose(n1);
  await n1.start().waitForLog(/only one other voter.* quorate recover/);
  await Promise.all([lose(n1), n2.kill()]);
  await recover(n2);
  n2.start({}, ["join"]);
  n1.start({ join: n2.url }, ["initial-cluster"]);
  await cluster.ready();
  expect(await get(n1, "key")).toBe("precious");
});

test("--ignore-callers keeps the founder's cluster, and clears the saved refusal", async () => {
  const { n1, others, id } = await split();
  for (const member of others) member.start();
  await n1.process.waitForLog(/persists across restarts/);
  await n1.stop();
  n1.start({ "ignore-callers": id });
  await n1.process.waitForLog(/^nodes of another cluster/);
  await until("n1 is ready", () => n1.isReady());
  expect(await get(n1, "own")).toBe("kept");
  await Promise.all([n1.stop(), ...others.map((member) => member.kill())]);
  n1.start();
  await until("n1 is ready", () => n1.isReady());
});

test.each(["recovered", "restored"])("a %s node ignores its old peers", async (how) => {
  const { cluster } = await create(1);
  const [n1] = cluster.members;
  n1.start();
  await cluster.ready();
  await grow(cluster);
  await put(n1, "key", "precious");
  const file = join(cluster.folder, "file.backup");
  writeFileSync(file, await (await fetch(`${n1.url}/v1/admin/backup`)).bytes());
  await n1.stop();
  const config = { name: "n1", dataDir: n1.dataDir, peerUrl: n1.peerUrl, initialCluster: null };
  if (how === "recovered") await recover(config);
  else {
    n1.wipe();
    await restore(file, config, { keepRevisions: true });
  }
  await n1.start().waitForLog(/^nodes of another cluster/);
  await until("n1 is ready", () => n1.isReady());
  expect(await get(n1, "key")).toBe("precious");
});

test("founders that list a running lone node by mistake do not stop it", async () => {
  const { cluster } = await create(3);
  const [n1, n2, n3] = cluster.members;
  n1.start({}, ["initial-cluster"]);
  await cluster.ready();
  await put(n1, "key", "precious");
  for (const member of [n2, n3]) member.start();
  await n1.process.waitForLog(/^nodes of another cluster/);
  // The founders also ask n1 to confirm each other's identity, several times a second.
  await sleep(2_000);
  expect(await get(n1, "key")).toBe("precious");
});

test("a first start waits until it can read the location, and a later start does not", async () => {
  const { cluster, folder, settings } = await create(1, true);
  const [n1] = cluster.members;
  writeFileSync(folder, "a file where the folder belongs");
  await n1.start(settings).waitForLog(/--ignore-backups all/);
  const refusal = await call(`${n1.url}/v1/kv/key`);
  expect(refusal).toMatchObject({ status: 503, body: { error: /--ignore-backups all/ } });
  rmSync(folder);
  mkdirSync(folder);
  await cluster.ready();
  await until("a backup exists", () =>
    readdirSync(folder).some((name) => name.endsWith(".backup")),
  );

  await n1.stop();
  renameSync(folder, `${folder}.aside`);
  writeFileSync(folder, "");
  n1.start(settings);
  await cluster.ready();
  await lose(n1);
  n1.start({ ...settings, "ignore-backups": "all" });
  await cluster.ready();
});

test("a start that the backups have refused leaves a directory that a restore takes", async () => {
  const { cluster, folder, settings } = await create(1, true);
  const [n1] = cluster.members;
  n1.start(settings);
  await cluster.ready();
  await put(n1, "key", "precious");
  await untilArchived(folder, n1);
  const config = { name: "n1", dataDir: n1.dataDir, peerUrl: n1.peerUrl, initialCluster: null };
  await n1.stop();
  await expect(restore(folder, config)).rejects.toThrow("is not empty");
  n1.wipe();
  await n1.start(settings).exited;
  expect(n1.process.messages("fatal").join()).toContain("quorate restore");
  await restore(folder, config);
  n1.start(settings);
  await cluster.ready();
  expect(await get(n1, "key")).toBe("precious");
});

test("a restore has the archived writes, and its last entry pins that state", async () => {
  const { cluster, folder, settings } = await create(1, true);
  const [n1] = cluster.members;
  n1.start(settings);
  await cluster.ready();
  await untilArchived(folder, n1);
  await put(n1, "key", "precious");
  // A lease adds a log entry, but no revision.
  await call(`${n1.url}/v1/leases`, { method: "POST", body: { ttl: 600 } });
  await until("the lease is archived", async () => {
    return (await readRestorable(folder, { to: "latest" })).store.leases.size === 1;
  });
  const initialCluster = new Map(["a", "b"].map((name) => [name, `http://${name}.test:5001`]));
  const restoreAs = (name, from, options) => {
    const config = { name, dataDir: join(cluster.folder, name), peerUrl: "", initialCluster };
    return restore(from, config, options);
  };
  const first = await restoreAs("a", folder, {});
  expect(first.keys).toBe(1);

  await put(n1, "later", "1");
  await untilArchived(folder, n1);
  const exact = { to: "latest", lastEntry: first.index };
  expect(await restoreAs("b", first.file, exact)).toEqual(first);
  await expect(readRestorable(first.file, { ...exact, lastEntry: 1e6 })).rejects.toThrow(/ends/);
  expect((await readRestorable(first.file, {})).store.liveKeys).toBe(0);
});

test("the --to that a restore prints gives the other members the same state", async () => {
  const { cluster, folder, settings } = await create(1, true);
  const [n1] = cluster.members;
  n1.start(settings);
  await cluster.ready();
  await untilArchived(folder, n1);
  await put(n1, "key", "precious");
  await untilArchived(folder, n1);
  const members = ["a", "b", "c"].map((name) => `${name}=http://${name}.test:5001`).join(",");
  const restoreAs = async (name, ...args) => {
    const member = ["--name", name, "--data-dir", join(cluster.folder, name)];
    const result = await quorate(["restore", ...args, ...member, "--initial-cluster", members]);
    expect(result.code, result.stderr).toBe(0);
    return result.stdout;
  };
  const text = await restoreAs("a", folder, "--output", "table");
  const [, file, to] = /Restore every other member from (\S+) with --to (\w+)/.exec(text);

  await put(n1, "later", "1");
  await untilArchived(folder, n1);
  const b = JSON.parse(await restoreAs("b", file, "--to", to, "--output", "json"));
  expect(b).toMatchObject({ file, to, keys: 1 });
  expect(text).toContain(`revision ${b.revision}, 1 key`);
  const c = JSON.parse(await restoreAs("c", b.file, "--to", b.to, "--output", "json"));
  expect(c).toEqual({ ...b, name: "c", data_dir: join(cluster.folder, "c") });
});
