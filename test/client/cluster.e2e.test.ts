/** The client's membership and leadership methods, against real nodes. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import type { Cluster } from "../support/cluster.ts";
import { stableCluster } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";
import { clientOf, deadUrls, failureOf, LONG_TIMEOUT, urlsOf } from "./fixtures.ts";

let fixture: { cluster: Cluster; client: QuorateClient };

beforeAll(async () => {
  const cluster = await stableCluster();
  // n1 leads, so requests go through a follower.
  const endpoints = urlsOf(cluster).toReversed();
  fixture = { cluster, client: new QuorateClient({ ...LONG_TIMEOUT, endpoints }) };
});

afterAll(async () => {
  await fixture.client.close();
  await fixture.cluster[Symbol.asyncDispose]();
});

test("status returns the leader's view even through a follower", async () => {
  const { cluster } = fixture;
  const leader = await cluster.leader();
  const [follower] = await cluster.followers();
  const client = clientOf({ endpoints: [follower?.url ?? ""] });
  const found = await until("no member lags, and the follower knows the leader's URL", async () => {
    const status = await client.cluster.status();
    return status.members.every(({ lag }) => lag === 0) && status;
  });
  expect(found).toMatchObject({ leader: leader.name, changing: false });
  const member = found.members.find(({ name }) => name === leader.name);
  expect(member).toMatchObject({ role: "voter", clientUrl: leader.url, lag: 0, keepsUp: true });
  expect((await client.cluster.members()).map(({ name }) => name)).toEqual(["n1", "n2", "n3"]);
});

test("members are added, demoted, promoted and removed, one by one and in one step", async () => {
  const { client, cluster } = fixture;
  const [follower] = await cluster.followers();
  const name = follower?.name ?? "";
  const [firstUrl = "", otherUrl = "", peerUrl = ""] = await deadUrls(3);
  const n4 = { name: "n4", peerUrl: firstUrl, role: "learner" } as const;
  const roleOf = async (wanted: string) =>
    (await client.cluster.members()).find((member) => member.name === wanted)?.role;
  const added = await client.cluster.add(n4);
  expect(added.members.find((member) => member.name === "n4")).toMatchObject(n4);
  expect(await client.cluster.add(n4)).toMatchObject({
    configurationIndex: added.configurationIndex,
  });
  const elsewhere = { ...n4, peerUrl: otherUrl };
  expect((await failureOf(client.cluster.add(elsewhere))).code).toBe("MEMBER_EXISTS");
  expect(await failureOf(client.cluster.promote("n4"))).toMatchObject({
    code: "UNSAFE_CHANGE",
    outcome: "not_applied",
    status: 409,
  });
  await client.cluster.demote(name);
  expect(await roleOf(name)).toBe("learner");
  await client.cluster.change({ promote: [name], remove: ["n4"] });
  expect(await roleOf(name)).toBe("voter");
  expect((await failureOf(client.cluster.remove("n4"))).code).toBe("MEMBER_NOT_FOUND");
  await client.cluster.add(n4);
  const moved = await client.cluster.change({ move: [{ name: "n4", peerUrl }] });
  expect(moved.members.find((member) => member.name === "n4")?.peerUrl).toBe(peerUrl);
  await client.cluster.remove("n4");
});

test("leader returns the leader, and transfer changes it", async () => {
  const { client, cluster } = fixture;
  const leader = await cluster.leader();
  expect(await client.cluster.leader()).toMatchObject({ leader: leader.name });
  const [follower] = await cluster.followers();
  const handed = await client.cluster.transfer(follower?.name);
  expect(handed).toMatchObject({ leader: follower?.name, clientUrl: follower?.url });
  const any = await client.cluster.transfer();
  expect(any.leader).not.toBe(follower?.name);
});

test("an empty member name rejects with TypeError", async () => {
  const { client } = fixture;
  await expect(client.cluster.remove("")).rejects.toThrow(TypeError);
});

test("the client fails over to another node after MEMBER_REMOVED", async () => {
  const { cluster } = fixture;
  const gone = cluster.member("n1");
  const others = urlsOf(cluster).filter((url) => url !== gone.url);
  const client = clientOf({ endpoints: [gone.url, ...others] });
  // Makes the node the leader, because a follower would learn of its removal only after an election
  // timeout.
  await client.cluster.transfer("n1");
  await client.cluster.remove("n1");
  await until("n1 logs its removal", () => gone.process.messages("error").length > 0);
  const fresh = clientOf({ endpoints: [gone.url, ...others] });
  expect(await fresh.put("k", "v")).toMatchObject({ version: 1 });
  const alone = clientOf({ endpoints: [gone.url], timeoutMs: 1_000 });
  // The error is that of the last attempt, which times out if the node stalls.
  await expect
    .poll(() => failureOf(alone.get("k")))
    .toMatchObject({ code: "MEMBER_REMOVED", status: 410 });
  for await (const event of fresh.watch({ key: "k", initial: true })) {
    if (event.type === "put") break;
  }
});
