/** What clients and load balancers see when DNS hangs, or a link works in one direction only. */
import { expect, test } from "vitest";
import { Cluster } from "../support/cluster.ts";
import { callWithRetry } from "../support/retry.ts";
import { eventually } from "../support/until.ts";

test.each(["http", "https"])("%s peers replace a killed leader while DNS hangs", async (scheme) => {
  const imports = ["test/integration/hanging-dns.ts"];
  await using cluster = await Cluster.start({ stopped: true, imports });
  const named = cluster.initialCluster.replace(/(n\d)=http:..127.0.0.1/g, `$1=${scheme}://$1.test`);
  const tls = scheme === "https" && { "peer-auto-tls": "true" };
  for (const member of cluster.members) member.start({ "initial-cluster": named, ...tls });
  await cluster.ready();
  const leader = await cluster.leader();
  await leader.kill();
  const write = { method: "POST", body: { value: "1" }, headers: { "idempotency-key": "a" } };
  expect((await callWithRetry(cluster.running, "/keys/a/", write)).status).toBe(200);
  const { lines } = (await cluster.leader()).process;
  await eventually(() =>
    expect(lines.map(({ msg }) => msg).join()).toContain(`the DNS lookup of ${leader.name}.test`),
  );
});

test("a follower that hears the leader but cannot send is not ready until it can", async () => {
  await using cluster = await Cluster.start({ partitionable: true });
  const [follower, other] = await cluster.followers();
  for (const { proxy } of cluster.members) proxy.cut(follower.name);
  await eventually(async () => {
    const response = await fetch(`${follower.url}/readyz?verbose`);
    expect(await response.text()).toContain("[-] caught-up: linearizable reads time out");
    expect([response.status, await other.isReady()]).toEqual([503, true]);
  });
  cluster.heal();
  await cluster.ready();
  expect((await fetch(`${follower.url}/keys/a/`)).status).toBe(200);
});
