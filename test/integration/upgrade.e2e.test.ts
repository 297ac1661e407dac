/**
 * Which releases may share a cluster. All nodes run this release, and proxies change the header
 * that names the release.
 */
import { expect, test } from "vitest";
import { call, keyUrl } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { withRelease } from "../support/release-headers.ts";
import { callWithRetry } from "../support/retry.ts";
import { until } from "../support/until.ts";

const ADVICE = "upgrade all nodes to 0.13.0 first, or stop all nodes";

/** Makes `observers` see `shown` as nodes of this release, on connections that open from now on. */
function showAs(version, shown: readonly Member[], observers: readonly Member[]): void {
  for (const [targets, senders, side] of [
    [shown, observers, "response"],
    [observers, shown, "request"],
  ]) {
    for (const { proxy } of targets) {
      proxy.rewriteWith((chunk, from, actual) => {
        const applies = actual === side && senders.some(({ name }) => name === from);
        return applies ? withRelease(chunk, version) : chunk;
      });
    }
  }
}

function adviceIn({ process }: Member): readonly string[] {
  return process.messages("error").filter((line) => line.includes(ADVICE));
}

async function write(member: Member, key: string): Promise<number> {
  const request = { method: "PUT", body: { value: "v" }, headers: { "idempotency-key": key } };
  return (await callWithRetry([member], `/v1/kv/${key}`, request)).status;
}

test.each([
  ["the first node that is upgraded from an older release", true],
  ["a node that goes back to an older release", false],
])("%s is refused, and the other nodes are not disturbed", async (_, isNewer) => {
  await using cluster = await Cluster.start({ partitionable: true });
  const [odd] = await cluster.followers();
  const others = cluster.members.filter((member) => member !== odd);
  const [old, current] = isNewer ? [others, [odd]] : [[odd], others];
  await odd.stop();
  const leader = await cluster.leader();
  expect(await write(leader, "missed")).toBe(201);
  const { term } = await leader.status();

  showAs(null, old, current);
  odd.start();
  for (const member of [odd, leader])
    await until(`${member.name} says what to do`, () => adviceIn(member).length > 0);
  const refused = await call(keyUrl(odd, "refused"), {
    method: "POST",
    body: { value: "v" },
    headers: { "quorate-timeout-ms": "2000" },
  });
  expect(refused.body).toMatchObject({ outcome: "not_applied" });
  expect(await odd.isReady()).toBe(false);
  expect((await call(`${odd.url}/v1/kv/missed?consistency=stale`)).status).not.toBe(200);
  expect(await write(leader, "meanwhile")).toBe(201);
  expect(await leader.status()).toMatchObject({ term, role: "leader" });

  // The old nodes restart with the previous release, which may share the cluster.
  showAs("0.13.0", old, current);
  for (const member of old) {
    await member.stop();
    member.start();
  }
  await cluster.ready();
  for (const { name } of cluster.members) {
    const transfer = { method: "POST", body: { target: name } };
    await until(`${name} leads`, async () => {
      await call(`${odd.url}/v1/cluster/leader`, transfer);
      return (await cluster.leader()).name === name;
    });
    for (const member of cluster.members)
      expect(await write(member, `${name}-${member.name}`)).toBe(201);
  }
});

test("a node that has lost its data says what to do beside an older release", async () => {
  await using cluster = await Cluster.start({ partitionable: true });
  const [odd] = await cluster.followers();
  await odd.stop();
  odd.wipe();
  const others = cluster.members.filter((member) => member !== odd);
  showAs(null, others, [odd]);
  odd.start();
  await until(`${odd.name} says what to do`, () => adviceIn(odd).length > 0);
  expect(await odd.isReady()).toBe(false);
});
