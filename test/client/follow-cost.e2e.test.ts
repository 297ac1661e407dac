/** What an idle followed value costs in a minute: connections, requests and audit lines. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Certificates } from "../support/certificates.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { clientOf } from "./fixtures.ts";

const MINUTE_MS = 60_000;
const SAMPLES = 20;

/** Records the connections and requests that this process sends to an origin. */
function trafficTo(origin: string) {
  const traffic = { sockets: [] as Socket[], requests: 0 };
  const listeners = {
    "undici:client:connected": ({ socket }) => {
      if (origin.endsWith(`:${socket.remotePort}`)) traffic.sockets.push(socket);
    },
    "undici:request:create": ({ request }) => {
      if (request.origin === origin) traffic.requests += 1;
    },
  };
  for (const [name, listener] of Object.entries(listeners)) {
    subscribe(name, listener);
    onTestFinished(() => void unsubscribe(name, listener));
  }
  return traffic;
}

async function startNode(hasTls: boolean) {
  const cluster = await Cluster.start({ size: 1, stopped: true });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const [member] = cluster.members;
  const certificates = await Certificates.make(join(cluster.folder, "certs"), ["n1"]);
  const auditLog = join(cluster.folder, "audit.log");
  member.start({ "audit-log": auditLog, ...(hasTls && certificates.forClients("n1")) });
  const endpoint = hasTls
    ? member.url.replace("http://127.0.0.1", "https://localhost")
    : member.url;
  const options = { endpoints: [endpoint], ...(hasTls && certificates.identity("alice")) };
  const writer = clientOf(options);
  await until("the node takes a write", () => writer.put("k", "v").catch(() => false));
  await writer.close();
  const auditLines = () => readFileSync(auditLog, "utf8").trimEnd().split("\n");
  return { endpoint, options, auditLines };
}

async function costOf({ hasTls, values }: { hasTls: boolean; values: number }) {
  const { endpoint, options, auditLines } = await startNode(hasTls);
  const traffic = trafficTo(endpoint);
  const client = clientOf(options);
  const all = [];
  while (all.length < values) all.push(await client.follow("k"));
  // Each value reads its revision and its key, and then opens its watch.
  await until("all watches are recorded", () => auditLines().length === 1 + 3 * values);
  const before = { opened: traffic.sockets.length, requests: traffic.requests };
  const open: number[] = [];
  let stale = 0;
  while (open.length < SAMPLES) {
    await sleep(MINUTE_MS / SAMPLES);
    open.push(traffic.sockets.filter(({ destroyed }) => !destroyed).length);
    stale += all.filter(({ isStale }) => isStale).length;
  }
  return {
    usuallyOpen: open.toSorted((a, b) => a - b)[SAMPLES / 2],
    opened: traffic.sockets.length - before.opened,
    requests: traffic.requests - before.requests,
    auditLines: auditLines().length - 1 - 3 * values,
    stale,
  };
}

test("an idle followed value holds one connection, and adds no audit line", async () => {
  const costs = await Promise.all([
    costOf({ hasTls: false, values: 1 }),
    costOf({ hasTls: false, values: 50 }),
    costOf({ hasTls: true, values: 1 }),
  ]);
  const oneInTenSeconds = expect.toSatisfy((count) => count >= 5 && count <= 7);
  const reads = { opened: oneInTenSeconds, requests: oneInTenSeconds };
  const oneInAMinute = expect.toSatisfy((count) => count <= 1);
  expect(costs).toEqual([
    { usuallyOpen: 1, ...reads, auditLines: 0, stale: 0 },
    { usuallyOpen: 50, ...reads, auditLines: 0, stale: 0 },
    { usuallyOpen: 1, opened: oneInAMinute, requests: oneInAMinute, auditLines: 0, stale: 0 },
  ]);
});
