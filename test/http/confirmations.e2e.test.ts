/** `Quorate-Confirm` at real nodes: only a quorum confirms, and it hides no keys from the audit. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { decodeBatches } from "../../src/client/watch/watch-stream.ts";
import { Cluster, type ClusterOptions } from "../support/cluster.ts";
import { clientOf } from "../client/fixtures.ts";
import { until } from "../support/until.ts";

const headers = { "quorate-confirm": "true" };

async function start(options: ClusterOptions): Promise<Cluster> {
  const cluster = await Cluster.start(options);
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  return cluster;
}

/** Returns the revision of the first confirmation of a watch, or null if the watch ends first. */
async function confirmedRevision(url: string): Promise<number | null> {
  const response = await fetch(`${url}/v1/watch?key=k&since=0`, { headers });
  if (!response.ok) return null;
  try {
    for await (const { revision, confirmedMs } of decodeBatches(response.body)) {
      if (confirmedMs !== undefined) return revision;
    }
  } catch (error) {
    expect(error).toMatchObject({ retryable: true });
  }
  return null;
}

test("a node that is cut off confirms nothing, until it has caught up", async () => {
  const cluster = await start({ partitionable: true });
  const [cutOff, ...others] = cluster.members;
  const client = clientOf({ endpoints: others.map(({ url }) => url) });
  expect(await confirmedRevision(cutOff.url)).not.toBeNull();
  cluster.isolate(cutOff);
  const early = confirmedRevision(cutOff.url);
  const { revision } = await client.put("k", "v");
  expect((await fetch(`${cutOff.url}/v1/cluster`, { headers })).ok).toBe(false);
  cluster.heal();
  expect([revision, null]).toContain(await early);
  expect(await until("a confirmation", () => confirmedRevision(cutOff.url))).toBe(revision);
  const response = await fetch(`${cutOff.url}/v1/cluster`, { headers });
  expect(await response.json()).toMatchObject({ revision });
});

test("the audit log omits a confirmation, but no request for keys", async () => {
  const cluster = await start({ size: 1, stopped: true });
  const [member] = cluster.members;
  const file = join(cluster.folder, "audit.log");
  member.start({ "audit-log": file });
  await cluster.ready();
  for (const path of ["/v1/cluster", "/v1/kv?prefix=list&keys_only=true", "/v1/watch?key=watch"]) {
    const response = await fetch(member.url + path, { headers });
    expect(response.status).toBe(200);
    await response.body.cancel();
  }
  const lines = () => readFileSync(file, "utf8").trimEnd().split("\n");
  await until("the watch is recorded", () => lines().at(-1).includes("watch"));
  expect(lines().map((line) => JSON.parse(line).key)).toEqual(["list", "watch"]);
});
