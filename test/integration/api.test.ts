/** The HTTP API of three real nodes: every node accepts requests and returns the same data. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { sized } from "../support/sized.ts";
import { call, get, keyUrl, put } from "../support/client.ts";
import { Cluster, ELECTION_MAX_MS, serve } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { LONG_TIMEOUTS, countStalls, startWithStableLeader } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ stopped: true });
  await startWithStableLeader(cluster);
});
afterAll(() => cluster[Symbol.asyncDispose]());

test("all nodes agree on one leader", async () => {
  const leader = await cluster.leader();
  const everyoneAgrees = async () => {
    const statuses = await Promise.all(cluster.members.map((member) => member.status()));
    return statuses.every((status) => status?.leader === leader.name) && statuses;
  };
  const statuses = await until("all nodes agree on a leader", everyoneAgrees);
  expect(new Set(statuses.map((status) => status?.term)).size).toBe(1);
  expect(statuses.filter((status) => status?.role === "leader")).toHaveLength(1);
});

describe.each(["n1", "n2", "n3"])("requests to node %s", (name) => {
  test("a key can be set, read and deleted", async () => {
    const url = keyUrl(cluster.member(name), `steps/${name}`);
    const missing = await call(url);
    expect(missing).toMatchObject({ status: 200, body: { value: "" } });
    expect(missing.headers).toMatchObject({ "quorate-version": "0", "quorate-node": name });

    const set = await call(url, { method: "POST", body: { value: "one" } });
    expect(set).toMatchObject({ status: 200, body: { value: "one" } });
    expect(set.headers["quorate-version"]).toBe("1");

    const found = await call(url);
    expect(found).toMatchObject({ status: 200, body: { value: "one" } });
    expect(found.headers["etag"]).toBe(set.headers["etag"]);

    const deleted = await call(url, { method: "DELETE" });
    expect(deleted).toMatchObject({ status: 200, body: { value: "" } });
    expect(deleted.headers["quorate-deleted"]).toBe("1");
    expect(await call(url)).toMatchObject({ status: 200, body: { value: "" } });
  });

  test("every response includes the leader's client URL", async () => {
    const leader = await cluster.leader();
    const find = async () => (await call(`${cluster.member(name).url}/v1/status`)).headers;
    const known = async () => (await find())["quorate-leader"] === leader.url;
    await until(`${name} knows the leader's client URL`, known);
  });

  test("a client that disables forwarding is redirected to the leader", async () => {
    const leader = await cluster.leader();
    const url = keyUrl(cluster.member(name), "redirected");
    const headers = { "quorate-forward": "never" };
    const reply = await call(url, { method: "POST", body: { value: "1" }, headers });
    if (leader.name === name) expect(reply.status).toBe(200);
    else expect(reply.headers["location"]).toBe(keyUrl(leader, "redirected"));
    if (leader.name !== name) expect(reply.status).toBe(307);
  });
});

test("a follower that is paused for a second does not start an election", async () => {
  const leader = await cluster.leader();
  const before = await leader.status();
  const follower = cluster.member("n1");
  const candidacies = () => {
    return follower.process
      .messages("info")
      .filter((line) => /(win|starts) an election/.test(line));
  };
  // If the leader stalls too, the follower is right to campaign, and the pause proves nothing.
  const campaigns = await until("a pause without a leader stall", async () => {
    const stalls = await countStalls([leader]);
    const earlier = candidacies().length;
    follower.process.signal("SIGSTOP");
    await sleep(ELECTION_MAX_MS);
    follower.process.signal("SIGCONT");
    await put(follower, "after the pause", follower.name);
    // Wait for any election timeout that began before the pause.
    await sleep(ELECTION_MAX_MS);
    const found = candidacies().slice(earlier);
    return (found.length === 0 || (await countStalls([leader])) === stalls) && found;
  });
  expect(campaigns).toEqual([]);
  expect(await leader.status()).toMatchObject({ role: "leader", term: before?.term });
});

test("a write through any node is seen by a read through any other, under load", async () => {
  // With the usual timeouts, a follower fails its forwarded writes if the leader stalls.
  await cluster.member("n1").kill();
  cluster.member("n1").start(LONG_TIMEOUTS);
  await cluster.ready();
  const writers = new Writers(cluster.members, 8);
  onTestFinished(() => writers.stop());
  writers.runAtFullSpeed(Infinity);
  const stale: string[] = [];
  for (let round = 1; round <= sized(5, 20); round++) {
    for (const from of cluster.members) {
      const value = `${from.name} ${round}`;
      await put(from, "freshness", value);
      const others = cluster.members.filter((member) => member !== from);
      const seen = await Promise.all(others.map((member) => get(member, "freshness")));
      stale.push(...seen.filter((found) => found !== value));
    }
  }
  await writers.stop();
  expect(stale).toEqual([]);
  expect(writers.failures).toEqual([]);
});

test("a second node with the same name is refused, and the first keeps serving", async () => {
  const [clientPort, peerPort] = await freePorts(2);
  const second = serve({
    name: "n2",
    "data-dir": `${cluster.folder}/second`,
    "client-listen": `127.0.0.1:${clientPort}`,
    "peer-listen": `127.0.0.1:${peerPort}`,
    "initial-cluster": cluster.initialCluster,
  });
  expect(await second.exited).toEqual({ code: 1, signal: null });
  expect(second.messages("fatal")).toEqual([
    expect.stringContaining("n2 is already running with another data directory"),
  ]);
  await put(cluster.member("n2"), "still", "here");
  expect(cluster.running).toHaveLength(3);
});
