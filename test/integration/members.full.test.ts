/** Membership changes under write load lose no data and fail no requests. */
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Cluster as ClusterApi } from "../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { call, get, keyUrl, put } from "../support/client.ts";
import { Cluster, type ClusterOptions, ELECTION_MS, type Member } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

async function start(options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await Cluster.start(options);
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  return cluster;
}

interface MemberBody {
  readonly name: string;
  readonly role: string;
  readonly outgoing: boolean;
  readonly joining: boolean;
  readonly peer_url: string;
  readonly client_url: string | null;
  readonly keeps_up: boolean | null;
  readonly last_contact_ms: number | null;
}

/** The members, as the node knows them. */
async function membersAt(node: { url: string }): Promise<readonly MemberBody[]> {
  const reply = await call(`${node.url}/v1/cluster`);
  return (reply.body["members"] ?? []) as readonly MemberBody[];
}

/** Formats the members as `n1 n2 +n4`, where a plus marks a learner. */
async function formatMembers(node: { url: string }): Promise<string> {
  const members = await membersAt(node);
  return members.map(({ name, role }) => (role === "learner" ? `+${name}` : name)).join(" ");
}

async function waitForMembers(node: { url: string }, expected: string): Promise<void> {
  await until(`the members are ${expected}`, async () => (await formatMembers(node)) === expected);
}

/** Whether the node responds with 410 because it knows that it was removed. */
async function isRemoved(node: { url: string }): Promise<boolean> {
  return (await call(keyUrl(node, "k"))).status === 410;
}

/** The term of the nodes, or -1 if they disagree. */
async function termOf(nodes: readonly Member[]): Promise<number> {
  const statuses = await Promise.all(nodes.map((node) => node.status()));
  const terms = new Set(statuses.map((status) => status?.term));
  const [term] = terms;
  return terms.size === 1 ? (term ?? -1) : -1;
}

function first(members: readonly Member[]): Member {
  const [found] = members;
  if (found === undefined) throw new Error("no members");
  return found;
}

test("a fourth node joins under load, and is promoted automatically", async () => {
  const cluster = await start();
  const writers = new Writers([...cluster.members], 8);
  await writers.more(200);
  const n4 = await cluster.createJoiner("n4");
  n4.start();
  await until("n4 is ready", () => n4.isReady());
  await waitForMembers(first(cluster.members), "n1 n2 n3 n4");
  await waitForMembers(n4, "n1 n2 n3 n4");
  await writers.more(100);
  await writers.stop();
  expect(writers.failures).toEqual([]);
  expect(await writers.missing(n4)).toEqual([]);
});

test("two nodes join at once, and the cluster then survives two failures", async () => {
  const cluster = await start();
  const joiners = [await cluster.createJoiner("n4"), await cluster.createJoiner("n5")];
  for (const member of joiners) member.start();
  await cluster.ready();
  for (const member of joiners) await waitForMembers(member, "n1 n2 n3 n4 n5");
  await put(first(joiners), "k", "v");
  const leader = await cluster.leader();
  const [other] = await cluster.followers();
  await Promise.all([leader.kill(), other?.kill()]);
  await cluster.leader();
  await put(first(cluster.running), "k", "w");
});

test("a node killed during its first start resumes joining, and becomes a voter", async () => {
  const cluster = await start();
  const n4 = await cluster.createJoiner("n4");
  // Kill it after each stage: it stored its incarnation, became a member, and met its peers.
  for (const file of ["joining.txt", "identity.json", "peers.json"]) {
    n4.start();
    await until(`${file} exists`, () => existsSync(join(n4.dataDir, file)));
    await n4.kill();
  }
  n4.start();
  await until("n4 is ready", () => n4.isReady());
  await waitForMembers(n4, "n1 n2 n3 n4");
  const own = (await membersAt(n4)).filter(({ name }) => name === "n4");
  expect(own).toMatchObject([{ role: "voter", outgoing: false, joining: false }]);
});

test("a member is replaced in one step under load", async () => {
  const cluster = await start();
  const leader = await cluster.leader();
  const [old, other] = await cluster.followers();
  if (old === undefined || other === undefined) throw new Error("no followers");
  const writers = new Writers([leader, other], 8);
  const n4 = await cluster.createJoiner("n4");
  const announced = await call(`${other.url}/v1/cluster/members`, {
    method: "POST",
    body: { name: "n4", peer_url: n4.peerUrl, role: "learner" },
  });
  expect(announced.status).toBe(201);
  n4.start();
  await until("n4 keeps up", async () =>
    (await membersAt(leader)).some(({ name, keeps_up }) => name === "n4" && keeps_up),
  );
  expect(await formatMembers(leader)).toBe("n1 n2 n3 +n4");
  const replaced = await call(`${other.url}/v1/cluster/members`, {
    method: "PATCH",
    body: { promote: ["n4"], remove: [old.name] },
  });
  expect(replaced.status).toBe(200);
  expect(replaced.body).toMatchObject({ changing: false });
  const names = [leader.name, other.name, "n4"].sort().join(" ");
  await waitForMembers(n4, names);
  await until("the node learns of its removal", () => isRemoved(old));
  await writers.more(200);
  await writers.stop();
  expect(writers.failures).toEqual([]);
  expect(await writers.missing(n4)).toEqual([]);
  // The new member counts toward the quorum.
  await other.kill();
  await put(leader, "after", "all");
});

test("a removed leader causes no failed write and no later election on other nodes", async () => {
  const cluster = await start();
  const leader = await cluster.leader();
  const others = await cluster.followers();
  const writers = new Writers(others, 8);
  await writers.more(200);
  const removed = await call(`${first(others).url}/v1/cluster/members/${leader.name}`, {
    method: "DELETE",
  });
  expect(removed.status).toBe(200);
  await writers.more(200);
  await until("the node learns of its removal", () => isRemoved(leader));
  const reply = await call(keyUrl(leader, "k"));
  expect(reply.status).toBe(410);
  expect(reply.body).toMatchObject({ code: "MEMBER_REMOVED", outcome: "not_applied" });
  expect(leader.process.messages("error").join("\n")).toMatch(/was removed from the cluster: stop/);

  const term = await termOf(others);
  expect(term).toBeGreaterThan(0);
  const until3s = performance.now() + 3_000;
  await until("three seconds have passed", () => performance.now() > until3s);
  expect(await termOf(others)).toBe(term);
  await writers.stop();
  expect(writers.failures).toEqual([]);
  expect(await writers.missing(first(others))).toEqual([]);
});

test("a removed member's name can be reused only with a new data directory", async () => {
  const cluster = await start();
  const [gone] = await cluster.followers();
  if (gone === undefined) throw new Error("no follower");
  const rest = cluster.members.filter((member) => member !== gone);
  // The node responds although it never receives the final entry of its own removal.
  const path = `${gone.url}/v1/cluster/members/${gone.name}`;
  const removed = await call(path, { method: "DELETE" });
  expect(removed.status).toBe(200);
  const left = removed.body["members"] as readonly MemberBody[];
  expect(left.map(({ name }) => name)).toEqual(rest.map(({ name }) => name));
  await until("the node learns of its removal", () => isRemoved(gone));
  expect((await gone.stop()).code).toBe(0);

  const again = await cluster.createJoiner(gone.name, { "data-dir": gone.dataDir });
  again.start();
  await again.process.waitForLog(
    /was removed from the cluster: stop it, and move its data directory/,
  );
  expect(await formatMembers(first(rest))).toBe(rest.map(({ name }) => name).join(" "));
  await again.kill();

  again.wipe();
  again.start();
  await waitForMembers(first(rest), "n1 n2 n3");
  await until(`${gone.name} is ready`, () => again.isReady());
  await put(again, "k", "v");
});

test("a removal that would lose the quorum fails with UNSAFE_CHANGE", async () => {
  const cluster = await start();
  const leader = await cluster.leader();
  const [dead, other] = await cluster.followers();
  if (dead === undefined || other === undefined) throw new Error("no followers");
  await dead.kill();
  await until("the leader notices the dead node", async () => {
    const found = (await membersAt(leader)).find(({ name }) => name === dead.name);
    return (found?.last_contact_ms ?? 0) > ELECTION_MS;
  });
  const path = `${leader.url}/v1/cluster/members/${other.name}`;
  const refused = await call(path, { method: "DELETE" });
  expect(refused.status).toBe(409);
  expect(refused.body).toMatchObject({ code: "UNSAFE_CHANGE", outcome: "not_applied" });
  expect(refused.body["error"]).toContain(dead.name);
  // Removing the dead member is safe.
  expect(
    (await call(`${other.url}/v1/cluster/members/${dead.name}`, { method: "DELETE" })).status,
  ).toBe(200);
});

test("on SIGTERM the leader transfers leadership, and no write to a follower fails", async () => {
  const cluster = await start();
  const leader = await cluster.leader();
  const others = await cluster.followers();
  const writers = new Writers(others, 8);
  await writers.more(200);
  expect((await leader.stop()).code).toBe(0);
  await writers.more(200);
  await writers.stop();
  const said = leader.process.messages("info").join("\n");
  expect(writers.failures, said).toEqual([]);
  expect(said).toMatch(/n\d is the new leader/);
});

test("a member that removes itself through the etcd API responds with success", async () => {
  const cluster = await start();
  const member = first(await cluster.followers());
  const { name, url } = member;
  // A learner can be removed at any time.
  await call(`${url}/v1/cluster/members/${name}/demote`, { method: "POST" });
  const client = new RpcClient(url);
  onTestFinished(() => client.close());
  const listed = await client.call(ClusterApi.method.memberList, {});
  const own = "members" in listed ? listed.members.find((each) => each.name === name) : undefined;
  const removed = await client.call(ClusterApi.method.memberRemove, { ID: own?.ID ?? 0n });
  expect(removed).toHaveProperty("members");
  expect(await client.call(ClusterApi.method.memberList, {})).toHaveProperty("code", 14);
});

test("a member that lost its data rejoins with --join, and counts toward the quorum", async () => {
  const cluster = await start();
  const n4 = await cluster.createJoiner("n4");
  n4.start();
  await until("n4 is ready", () => n4.isReady());
  await waitForMembers(n4, "n1 n2 n3 n4");
  await put(n4, "k", "v");
  await n4.kill();
  n4.wipe();
  n4.start();
  await n4.process.waitForLog(/this node is recovering/);
  await n4.process.waitForLog(/recovery is complete/);
  expect(await get(n4, "k")).toBe("v");
  await waitForMembers(n4, "n1 n2 n3 n4");
  // The quorum is three of four, so it needs the recovered member.
  await (await cluster.leader()).kill();
  await cluster.leader();
  await put(n4, "k", "w");
  await n4.kill();
  n4.start();
  await until("n4 is ready", () => n4.isReady());
});

test("a wiped bootstrap node refuses clients once its peers call, and needs --join", async () => {
  const cluster = await start({ size: 1 });
  const founder = first(cluster.members);
  const [n2, n3] = [await cluster.createJoiner("n2"), await cluster.createJoiner("n3")];
  for (const member of [n2, n3]) member.start();
  await cluster.ready();
  await waitForMembers(n3, "n1 n2 n3");
  await put(founder, "k", "v");
  await Promise.all(cluster.members.map((member) => member.kill()));
  founder.wipe();
  founder.start();
  await until("the founder forms its own cluster", () => founder.isReady());
  for (let at = 0; at < 9; at++) await put(founder, `stray/${at}`, "v");
  for (const member of [n2, n3]) member.start();
  await until("n2 is ready", () => n2.isReady());
  expect(await get(n2, "k")).toBe("v");
  expect(await get(n2, "stray/8")).toBe("");
  await n2.process.waitForLog(/refused: n1 at http:\S+ belongs to another cluster/);

  await founder.process.waitForLog(
    /nodes of another cluster \(\w+\) treat this node as their member n1/,
  );
  await expect(get(founder, "k")).rejects.toThrow("NOT_READY");

  await founder.kill();
  founder.wipe();
  founder.start({ join: n2.url }, ["initial-cluster"]);
  await founder.process.waitForLog(/recovery is complete/);
  expect(await get(founder, "k")).toBe("v");
  expect(await formatMembers(founder)).toBe("n1 n2 n3");
});

test("a node refuses writes if its data is reverted to when it was the only member", async () => {
  const cluster = await start({ size: 1 });
  const founder = first(cluster.members);
  const copy = `${founder.dataDir}.first`;
  await founder.stop();
  cpSync(founder.dataDir, copy, { recursive: true, filter: (path) => !path.endsWith(".sock") });
  founder.start();
  const [n2, n3] = [await cluster.createJoiner("n2"), await cluster.createJoiner("n3")];
  for (const member of [n2, n3]) member.start();
  await cluster.ready();
  await waitForMembers(n3, "n1 n2 n3");
  await founder.stop();
  founder.wipe();
  cpSync(copy, founder.dataDir, { recursive: true });
  founder.start();
  await founder.process.waitForLog(/put back to an older copy.*To rebuild this node/, 30_000);
  const refused = await call(keyUrl(founder, "k"), { method: "PUT", body: { value: "lost" } });
  expect(refused.body).toMatchObject({ code: "CORRUPT", outcome: "not_applied" });
  await put(n2, "k", "v");
  expect(await get(n3, "k")).toBe("v");
});

test("a node whose data belongs to another cluster ignores --join, and logs why", async () => {
  const cluster = await start({ size: 1 });
  const other = await start({ size: 1 });
  const used = first(other.members);
  await used.kill();
  used.start({ join: first(cluster.members).url }, ["initial-cluster"]);
  await used.process.waitForLog(
    /--join names nodes of another cluster \(\w+\), but this --data-dir belongs/,
  );
  await until("the node is ready in its own cluster", () => used.isReady());
});

test("a membership change times out at its deadline while the leader hangs", async () => {
  const cluster = await start();
  const leader = await cluster.leader();
  const [asker] = await cluster.followers();
  if (asker === undefined) throw new Error("no follower");
  leader.process.signal("SIGSTOP");
  const path = `${asker.url}/v1/cluster/members/${leader.name}?timeout=100ms`;
  const reply = await call(path, { method: "DELETE" });
  // With a longer timeout, the next leader would have applied the change.
  expect(reply.status).toBe(504);
  leader.process.signal("SIGCONT");
});
