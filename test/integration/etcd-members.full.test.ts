/**
 * Members of `quorate etcd` join, move and leave like etcd members, with authentication enabled.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { temporaryDirectory } from "../support/cluster.ts";
import { NodeProcess } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

async function createMembers(count: number) {
  const folder = temporaryDirectory();
  const started: NodeProcess[] = [];
  onTestFinished(async () => {
    await Promise.all(started.map((node) => node.kill()));
    rmSync(folder, { recursive: true });
  });
  const urls = (await freePorts(3 * count)).map((port) => `http://127.0.0.1:${port}`);
  return Array.from({ length: count }, (_, at) => {
    const [url, peerUrl, spareUrl] = urls.slice(3 * at);
    const dataDir = join(folder, `m${at}`);
    const start = (name: string, more: Record<string, string>) => {
      const flags = Object.entries({
        name,
        "data-dir": dataDir,
        "listen-client-urls": url,
        "advertise-client-urls": `${url},http://service.test:2379`,
        "listen-peer-urls": peerUrl,
        "initial-advertise-peer-urls": peerUrl,
        "log-outputs": "stdout",
        "strict-reconfig-check": "false",
        ...more,
      }).map(([flag, value]) => `--${flag}=${value}`);
      started.push(new NodeProcess(["etcd", ...flags]));
      return started.at(-1);
    };
    const readiness = () =>
      fetch(`${url}/readyz`).then(
        ({ status }) => status,
        () => 0,
      );
    const ready = () => until(`${url} is ready`, async () => (await readiness()) === 200);
    return { url, peerUrl, spareUrl, dataDir, start, readiness, ready };
  });
}

async function post(url: string, path: string, body: object = {}, authorization = "") {
  const headers = authorization === "" ? {} : { authorization };
  const response = await fetch(`${url}/v3/${path}`, {
    method: "POST",
    headers,
    body: JSON.stringify(body),
  });
  return { ok: response.ok, ...(await response.json()) };
}

test("members can be added, moved and removed through the etcd API", async () => {
  const [a, b, c] = await createMembers(3);
  a.start("a", { "initial-cluster": `a=${a.peerUrl}` });
  await a.ready();
  await post(a.url, "auth/user/add", { name: "root", password: "secret" });
  await post(a.url, "auth/role/add", { name: "root" });
  await post(a.url, "auth/user/grant", { user: "root", role: "root" });
  expect((await post(a.url, "auth/enable")).ok).toBe(true);
  const { token } = await post(a.url, "auth/authenticate", { name: "root", password: "secret" });
  const member = (verb: string, body = {}, at = a) =>
    post(at.url, `cluster/member/${verb}`, body, token);
  const existing = (list: string) => ({
    "initial-cluster-state": "existing",
    "initial-cluster": list,
  });

  const name = "nœud: 2";
  const forB = existing(`a=${a.peerUrl},${name}=${b.peerUrl}`);
  const early = b.start(name, forB);
  expect((await early.exited).code).toBe(1);
  expect(early.messages("fatal").join()).toContain("no member has the peer URL");

  const { ID } = (await member("add", { peerURLs: [b.peerUrl], isLearner: true })).member;
  let second = b.start(name, forB);
  await until("the learner listens", async () => (await b.readiness()) > 0);
  await until("the learner serves", async () => (await member("list", {}, b)).ok);
  expect(await b.readiness()).toBe(503);
  await second.waitForLog(/established TCP streaming connection with remote peer/);
  await until("the learner is promoted", async () => (await member("promote", { ID })).ok);
  await b.ready();

  // This member has the same name as another member, and is promoted automatically.
  const idOfC = (await member("add", { peerURLs: [c.peerUrl] })).member.ID;
  const forC = existing(`x=${a.peerUrl},y=${b.peerUrl},a=${c.peerUrl}`);
  let third = c.start("a", forC);
  await c.ready();
  await third.waitForLog(/^members \{[^|+]*\} by entry \d+: committed/);
  await third.kill();
  rmSync(c.dataDir, { recursive: true });
  third = c.start("a", forC);
  await third.waitForLog(/this node is recovering/);
  await c.ready();

  await second.kill();
  expect((await member("update", { ID, peerURLs: [b.spareUrl] })).ok).toBe(true);
  const shown = (await member("list", { linearizable: true }, c)).members;
  const clientURLs = [b.url, "http://service.test:2379"];
  expect(shown).toContainEqual({ ID, name, peerURLs: [b.spareUrl], clientURLs });
  expect(shown).toContainEqual(expect.objectContaining({ ID: idOfC, name: "a" }));
  second = b.start(name, {
    "listen-peer-urls": b.spareUrl,
    "initial-advertise-peer-urls": b.spareUrl,
  });
  await b.ready();

  await until("the member removes itself", async () => (await member("remove", { ID }, b)).ok);
  expect((await second.exited).code).toBe(0);
  expect(JSON.stringify(second.lines)).toContain("has been permanently removed from the cluster");
  expect((await member("list", { linearizable: true })).members).toHaveLength(2);
}, 120_000);

test("nodes with different initial cluster tokens do not form a cluster", async () => {
  const [a, b] = await createMembers(2);
  const list = { "initial-cluster": `a=${a.peerUrl},b=${b.peerUrl}` };
  const first = a.start("a", { ...list, "initial-cluster-token": "one" });
  b.start("b", { ...list, "initial-cluster-token": "two" });
  await first.waitForLog(/belongs to another cluster/);
  expect(await a.readiness()).toBe(503);
});
