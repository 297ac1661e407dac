/** A client and a signal can serve a process for its whole life, so calls leave nothing behind. */
import { getEventListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import oldest from "../../dev/oldest-node/package.json" with { type: "json" };
import project from "../../package.json" with { type: "json" };
import { memoryInUse } from "../support/memory-in-use.ts";
import { clusterAndClient, failureOf, watchStarted } from "./fixtures.ts";

const { client, end } = await clusterAndClient({ size: 1 });
afterAll(end);

test("make test-oldest installs the oldest supported Node.js", () => {
  expect(`^${oldest.devDependencies.node}`).toBe(`${project.engines.node.split(" ")[0]}.0`);
});

test("requests leave no memory behind", async () => {
  const { signal } = new AbortController();
  const sizes: number[] = [];
  for (let round = 0; round < 5; round++) {
    for (let batch = 0; batch < 100; batch++) {
      await Promise.all(Array.from({ length: 20 }, () => client.get("k", { signal })));
    }
    // Finalizers run after a collection.
    memoryInUse();
    await sleep(100);
    sizes.push(memoryInUse());
  }
  const growths = sizes.slice(1).map((size, at) => (size - sizes[at]) / 2_000);
  expect(Math.min(...growths)).toBeLessThan(50);
});

test.each(
  Object.entries({
    "a write": (signal) => client.put("k", "v", { signal }),
    "a failed request": (signal) => failureOf(client.leases.find(999_999, { signal })),
    "a lock": (signal) => client.withLock("l", { signal }, () => {}),
    "a watch that never starts": (signal) => client.watch({ key: "k", signal }),
    "a failed watch": (signal) => failureOf(client.watch({ key: "k", since: 1e9, signal }).next()),
    "a watch": async (signal) => {
      const events = client.watch({ key: "k", signal });
      await watchStarted(events);
      await events.return();
    },
    "a backup": async (signal) => Array.fromAsync((await client.backup({ signal })).bytes),
    "an unread backup": async (signal) => (await client.backup({ signal })).bytes.return(),
    "a revoked lease": async (signal) => {
      const lease = await client.leases.find((await client.leases.grant(60_000)).id);
      await lease.revoke();
      await failureOf(lease.keepAlive(signal));
    },
  }),
)("%s leaves no listener on its signal", async (_, use) => {
  const { signal } = new AbortController();
  await use(signal);
  expect(getEventListeners(signal, "abort")).toEqual([]);
});

test("concurrent calls share one listener, which aborts them all", async () => {
  const stop = new AbortController();
  const calls = Array.from({ length: 20 }, () => client.get("k", { signal: stop.signal }));
  expect(getEventListeners(stop.signal, "abort")).toHaveLength(1);
  stop.abort("enough");
  await Promise.all(calls.map((call) => expect(call).rejects.toBe("enough")));
});
