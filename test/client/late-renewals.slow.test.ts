/** The connections and attempts of renewals, on scripted nodes that are slow or saturated. */
import type { ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Caller } from "../../src/client/transport/caller.ts";
import { renewLock } from "../../src/client/locks/locks.ts";
import { until } from "../support/until.ts";
import { clientOf, deadUrls } from "./fixtures.ts";
import { respond, serve } from "./scripted-node.ts";

const GRANTED = { id: 7, ttl_ms: 3_000, token: 9, key: "k" };
const NO_LEADER = { code: "NO_LEADER", error: "no leader", outcome: "not_applied" };
const HEDGE_MS = 10;

async function silentNodes(count: number) {
  const held: ServerResponse[][] = Array.from({ length: count }, () => []);
  const urls = await Promise.all(held.map((own) => serve((response) => own.push(response))));
  return { urls, held, counts: () => held.map(({ length }) => length) };
}

function renewer(endpoints: string[], maxConnections = 100) {
  const caller = new Caller({ endpoints, timeoutMs: 300_000, maxConnections });
  onTestFinished(() => caller.close());
  const lock = { name: "job", token: 9, ttlMs: 10_000 };
  return () => renewLock(caller, lock, { hedgeMs: HEDGE_MS }).catch((error) => error);
}

test("a late renewal has one attempt at each node, and takes the first result", async () => {
  const { urls, held, counts } = await silentNodes(3);
  const renewed = renewer(urls)();
  await until("each node has an attempt", () => !counts().includes(0));
  await sleep(10 * HEDGE_MS);
  expect(counts()).toEqual([1, 1, 1]);
  respond(held[1][0], GRANTED);
  expect(await renewed).toEqual(GRANTED);
});

test("a late renewal tries a node again whose attempt has failed", async () => {
  const { urls, held, counts } = await silentNodes(3);
  const renewed = renewer(urls)();
  await until("each node has an attempt", () => !counts().includes(0));
  respond(held[1][0], NO_LEADER, 503);
  await until("that node has another attempt", () => held[1].length === 2);
  respond(held[1][1], GRANTED);
  expect(await renewed).toEqual(GRANTED);
  expect(counts()).toEqual([1, 2, 1]);
});

test("a late renewal passes a node that refuses connections", async () => {
  const { urls, counts } = await silentNodes(1);
  const healthy = await serve((response) => respond(response, GRANTED));
  const [dead] = await deadUrls(1);
  expect(await renewer([urls[0], dead, healthy])()).toEqual(GRANTED);
  expect(counts()).toEqual([1]);
});

test("a single endpoint gets every repeat, because it may be a load balancer", async () => {
  const { urls, held } = await silentNodes(1);
  const renewed = renewer(urls)();
  await until("three repeats have arrived", () => held[0].length >= 4);
  respond(held[0][3], GRANTED);
  expect(await renewed).toEqual(GRANTED);
});

test.each([1, 3])("a renewal outlasts drops of all connections to %i nodes", async (count) => {
  const [seen, dropped] = [new Set(), new Set()];
  const handle = (response) => {
    seen.add(response.socket);
    if (!dropped.has(response.socket)) respond(response, GRANTED);
  };
  const renew = renewer(await Promise.all(Array.from({ length: count }, () => serve(handle))));
  for (let drops = 0; drops < 5; drops++) {
    await Promise.all(Array.from({ length: 10 }, renew));
    for (const socket of seen) dropped.add(socket);
    expect(await renew()).toEqual(GRANTED);
  }
});

test("the repeats of late renewals stay within the limit on connections", async () => {
  const { urls, counts } = await silentNodes(3);
  const renew = renewer(urls, 4);
  for (let count = 0; count < 200; count++) void renew();
  await until("each node has attempts", () => !counts().includes(0));
  await sleep(20 * HEDGE_MS);
  expect(Math.max(...counts())).toBeLessThanOrEqual(4);
});

test("all of many late renewals reach the one node that responds", async () => {
  const { urls } = await silentNodes(2);
  const healthy = await serve((response) => respond(response, GRANTED));
  const renew = renewer([...urls, healthy], 400);
  const results = await Promise.all(Array.from({ length: 200 }, renew));
  expect(results.filter((result) => result instanceof Error)).toEqual([]);
});

/** Each takes something that is then renewed until the signal aborts. */
const HOLDERS = {
  async "a lock"(client, signal, waitMs = 0) {
    const lock = await client.lock("job", { ttlMs: GRANTED.ttl_ms, waitMs });
    signal.addEventListener("abort", () => void lock.release().catch(() => {}));
  },
  "a lock after a wait": (client, signal) => HOLDERS["a lock"](client, signal, Infinity),
  async "a lease"(client, signal) {
    const lease = await client.leases.grant(GRANTED.ttl_ms);
    lease.keepAlive(signal).catch(() => {});
  },
};

test.each(Object.entries(HOLDERS))(
  "%s is renewed on the connection that got it, whatever else the client does",
  async (_, hold) => {
    const granting = new Set();
    const renewing = new Set();
    const url = await serve((response) => {
      const { method, url, socket } = response.req;
      if (/busy/.test(url)) return;
      if (method === "POST") granting.add(socket);
      if (method === "PUT") renewing.add(socket);
      else respond(response, GRANTED);
    });
    const other = await serve((response) => respond(response, GRANTED));
    const client = clientOf({ endpoints: [url, other] });
    const stop = new AbortController();
    const { signal } = stop;
    for (let count = 0; count < 3; count++) await hold(client, signal);
    for (let count = 0; count < 5; count++) {
      // These take every free connection that they may use, and make the client leave the node.
      client.get("busy", { signal }).catch(() => {});
      client.lock("busy", { waitMs: Infinity, signal }).catch(() => {});
    }
    await until("all are being renewed", () => renewing.size === 3);
    expect(renewing.isSubsetOf(granting)).toBe(true);
    stop.abort();
  },
);
