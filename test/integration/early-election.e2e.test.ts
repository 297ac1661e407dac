/** A killed leader is replaced before any election timeout can have passed. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { clientOf } from "../client/fixtures.ts";
import { Cluster } from "../support/cluster.ts";

const ELECTION_MS = 5_000;
/** The followers have heard from the leader within this time before the kill. */
const CONTACT_MS = 1_000;
const LARGE_VALUE = "x".repeat(200_000);

test.each([
  { size: 3, what: "small writes", value: "x" },
  { size: 3, what: "large writes", value: LARGE_VALUE },
  { size: 5, what: "small writes", value: "x" },
])("$size nodes under $what serve writes, reads and renewals again", async ({ size, value }) => {
  await using cluster = await Cluster.start({ size, settings: { "election-ms": ELECTION_MS } });
  const leader = await cluster.leader();
  const endpoints = [leader, ...(await cluster.followers())].map(({ url }) => url);
  const client = clientOf({ endpoints, timeoutMs: 60_000 });
  const lease = await client.leases.grant(600_000);
  let isDone = false;
  const writers = Array.from({ length: 4 }, async (_, writer) => {
    while (!isDone) await client.put(`load/${writer}`, value);
  });
  await sleep(300);

  const killedAt = performance.now();
  await leader.kill();
  await Promise.all([client.put("after", "kill"), client.get("load/0"), lease.renew()]);
  const pauseMs = performance.now() - killedAt;
  isDone = true;
  await Promise.all(writers);
  expect(pauseMs).toBeLessThan(ELECTION_MS - CONTACT_MS);
});
