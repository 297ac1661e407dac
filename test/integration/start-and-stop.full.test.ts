/** How the nodes of a cluster start and stop. */
import { expect, onTestFinished, test } from "vitest";
import { call, keyUrl, put } from "../support/client.ts";
import { Cluster, type ClusterOptions, type Member, serve } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { startWithStableLeader } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";

/** Starts a cluster that is disposed of when the test ends. */
async function clusterOfThree(options: ClusterOptions = {}): Promise<Cluster> {
  const three = await Cluster.start(options);
  onTestFinished(() => three[Symbol.asyncDispose]());
  return three;
}

/** A cluster whose leader survives stalls, and is slow to step down without followers. */
async function steadyThree() {
  const three = await clusterOfThree({ stopped: true });
  const leader = await startWithStableLeader(three);
  return { three, leader, followers: three.members.filter((member) => member !== leader) };
}

test("a new cluster accepts a lease id above 2^53 as soon as it is ready", async () => {
  const [first] = (await clusterOfThree()).members as [Member];
  await until("the node is ready", () => first.isReady());
  await put(first, "k", "v");
  const body = { TTL: 60, ID: String(2n ** 60n) };
  const reply = await call(`${first.url}/v3/lease/grant`, { method: "POST", body });
  expect(reply).toMatchObject({ status: 200, body: { ID: body.ID } });
});

test("a leader whose followers are down exits cleanly on SIGTERM, without a warning", async () => {
  const { leader, followers } = await steadyThree();
  await Promise.all(followers.map((follower) => follower.kill()));
  expect(await leader.stop()).toEqual({ code: 0, signal: null });
  const said = leader.process.messages("info").join("\n");
  expect(said).toMatch(/no node took over leadership in time \([A-Z_]+\)/);
  expect(leader.process.messages("warn")).toEqual([]);
});

test("a node of another cluster is refused, and causes no election", async () => {
  const { three, leader } = await steadyThree();
  const before = await leader.status();
  const [stranger] = three.members;
  const urls = three.initialCluster.replace(/^n1=[^,]*/, "n1=http://127.0.0.1:1");
  const [clientPort, peerPort] = await freePorts(2);
  const process = serve({
    name: "n1",
    "data-dir": `${three.folder}/stranger`,
    "client-listen": `127.0.0.1:${clientPort}`,
    "peer-url": "http://127.0.0.1:1",
    "peer-listen": `127.0.0.1:${peerPort}`,
    "initial-cluster": urls,
  });
  await process.waitForLog(
    /^refused: n2 .* belongs to another cluster.* recreated without the other/,
  );
  await process.kill();
  expect(await leader.status()).toMatchObject({ role: "leader", term: before?.term });
  expect(stranger?.isRunning).toBe(true);
});

/** A leader with paused followers and an uncommitted write. */
async function leaderWithWrite() {
  const { leader, followers } = await steadyThree();
  for (const follower of followers) follower.process.signal("SIGSTOP");
  const before = (await leader.status())?.log.last ?? 0;
  const request = { method: "POST", body: { value: "v" }, timeoutMs: 60_000 } as const;
  const write = call(`${keyUrl(leader, "k")}?timeout=60s`, request);
  const taken = async () => ((await leader.status())?.log.last ?? 0) > before;
  await until("the write is in the log", taken);
  return { leader, followers, write };
}

test("on SIGTERM, in-flight requests complete and the exit code is 0", async () => {
  const { leader, followers, write } = await leaderWithWrite();
  const stopping = leader.stop();
  await leader.process.waitForLog(/^SIGTERM/);
  for (const follower of followers) follower.process.signal("SIGCONT");
  expect(await write).toMatchObject({ status: 200, body: { value: "v" } });
  expect(await stopping).toEqual({ code: 0, signal: null });
  expect(leader.process.messages("fatal")).toEqual([]);
});

test("a second signal forces an immediate exit", async () => {
  const { leader, write } = await leaderWithWrite();
  const failed = write.catch(() => "cut off");
  leader.process.signal("SIGTERM");
  await leader.process.waitForLog(/^SIGTERM/);
  leader.process.signal("SIGTERM");
  expect(await leader.process.exited).toEqual({ code: 143, signal: null });
  expect(await failed).toBe("cut off");
});
