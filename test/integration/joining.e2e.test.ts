/** Joining a cluster, and the diagnostics when joining fails. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { clientOf } from "../client/fixtures.ts";
import { call, keyUrl } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

async function alone(): Promise<{ cluster: Cluster; n1: Member }> {
  const cluster = await Cluster.start({ size: 1 });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const [n1] = cluster.members;
  if (n1 === undefined) throw new Error("no members");
  return { cluster, n1 };
}

async function namesAt({ url }: Member): Promise<readonly string[]> {
  const { body } = await call(`${url}/v1/cluster/members`);
  return (body["members"] as readonly { name: string }[]).map(({ name }) => name);
}

test("a --peer-listen port in use is detected before the node becomes a member", async () => {
  const { cluster, n1 } = await alone();
  const taken = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void taken.close());
  await once(taken, "listening");
  const { port } = taken.address() as AddressInfo;
  const n2 = await cluster.createJoiner("n2", { "peer-listen": `127.0.0.1:${port}` });
  const process = n2.start();
  expect(await process.exited).toEqual({ code: 1, signal: null });
  expect(process.messages("fatal")).toEqual([
    `port ${port} of 127.0.0.1 is in use: stop the process that listens there, ` +
      `or choose another --peer-listen`,
  ]);
  expect(await namesAt(n1)).toEqual(["n1"]);
});

test("a node that cannot join reports the reason in its log and its responses", async () => {
  const { cluster, n1 } = await alone();
  const [free = 0] = await freePorts(1);
  const nobody = `http://127.0.0.1:${free}`;
  const n2 = await cluster.createJoiner("n2");
  const process = n2.start({ join: [nobody, n1.peerUrl, n2.url].join(",") });
  const isAsked = () => process.messages("info").some((line) => line.includes("this node itself"));
  await until("the node has tried all members", isAsked);
  const reply = await call(keyUrl(n2, "k"));
  expect(reply.status).toBe(503);
  const waiting = "waiting for a member to accept this node";
  expect(reply.body).toMatchObject({ code: "NOT_READY", error: waiting });
  const ready = await fetch(`${n2.url}/readyz?verbose`);
  expect(await ready.text()).toContain(`[-] started: ${waiting}\n`);
  const warning = await process.waitForLog(/^no member has accepted this node: /);
  expect(warning).toContain(`${nobody}: it does not respond`);
  expect(warning).toContain(
    `${n1.peerUrl}: it responds with 404; ` +
      `that is not the client URL of a Quorate node (is it a peer URL?)`,
  );
  expect(warning).toContain(`${n2.url}: that is this node itself`);
  expect(process.warnings()).toEqual([warning]);
});

test("if the leader cannot reach a new member, both nodes log a warning", async () => {
  const { cluster, n1 } = await alone();
  const [free = 0] = await freePorts(1);
  const peerUrl = `http://127.0.0.1:${free}`;
  const n2 = await cluster.createJoiner("n2", { "peer-url": peerUrl });
  n2.start();
  await n2.process.waitForLog(/^no leader has reached this node: can the others reach /);
  await n1.process.waitForLog(/^n2 has been silent for 10 s/);
  const toldAt = performance.now();
  await until("two more seconds have passed", () => performance.now() > toldAt + 2_000);
  expect(n2.process.warnings()).toEqual([
    expect.stringContaining(`no leader has reached this node: can the others reach ${peerUrl}?`),
  ]);
  expect(n1.process.warnings()).toEqual([
    `n2 has been silent for 10 s: is it running, and can it be reached from here at ${peerUrl}?`,
  ]);
});

test("joining a cluster with authentication requires an operator's token", async () => {
  const cluster = await Cluster.start({ size: 1 });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const { url } = cluster.member("n1");
  const client = clientOf({ endpoints: [url], user: "root", password: "secret" });
  await client.users.enable("secret");
  await client.users.putRole({ name: "ops", permissions: [], operator: true });
  await client.users.put("joiner", { roles: ["ops"] });
  const { token } = await client.users.createToken({ user: "joiner" });

  const stranger = await cluster.createJoiner("n2");
  expect((await stranger.start().exited).code).toBe(1);
  expect(stranger.process.messages("fatal").at(-1)).toContain("with --join-token");
  const node = stranger.start({ "join-token": token });
  await until("n2 is a voter", async () => {
    return (await client.cluster.members()).some(
      ({ name, role }) => name === "n2" && role === "voter",
    );
  });
  expect(JSON.stringify(node.lines)).not.toContain(token);
});

test("a joining node serves no data before it has replicated the user database", async () => {
  const { cluster, n1 } = await alone();
  await call(keyUrl(n1, "k"), { method: "PUT", body: { value: "secret" } });
  const users = { enabled: true, password: "of root" };
  await call(`${n1.url}/v1/auth`, { method: "PUT", body: users });
  const headers = { authorization: `Basic ${Buffer.from("root:of root").toString("base64")}` };
  const made = await call(`${n1.url}/v1/tokens`, { method: "POST", body: {}, headers });
  const n2 = await cluster.createJoiner("n2", { "join-token": String(made.body["token"]) });
  n2.start();
  const seen = new Set<number>();
  await until("an anonymous client is refused", async () => {
    const reply = await call(`${keyUrl(n2, "k")}?consistency=stale`).catch(() => null);
    if (reply !== null) seen.add(reply.status);
    return seen.has(401);
  });
  expect([...seen].filter((status) => status !== 401 && status !== 503)).toEqual([]);
});

test("a member that restarts on another peer port than it advertises logs both", async () => {
  const { cluster } = await alone();
  const n2 = await cluster.createJoiner("n2");
  n2.start();
  await cluster.ready();
  await n2.kill();
  const [free] = await freePorts(1);
  n2.start({ "peer-url": n2.peerUrl, "peer-listen": `127.0.0.1:${free}` });
  await n2.process.waitForLog(
    new RegExp(`^no leader has reached this node: .* It listens on 127.0.0.1:${free},`),
  );
});
