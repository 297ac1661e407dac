/** Each test has its own real cluster, so the tests share no keys. */
import { QuorateClient } from "quorate";
import { startCluster } from "quorate/testing";
import { expect, onTestFinished, test } from "vitest";
import { ReportService } from "./service.ts";

/** Vitest runs the cleanups in reverse order, so the cluster stops last. */
async function setUp(nodes: number) {
  const cluster = await startCluster({ nodes });
  onTestFinished(() => cluster.stop());
  const { endpoints } = cluster;
  const client = new QuorateClient({ endpoints, timeoutMs: 30_000 });
  onTestFinished(() => client.close());
  const start = (name: string): ReportService => {
    const service = new ReportService({ endpoints, name, intervalMs: 50 });
    onTestFinished(() => service.stop());
    return service;
  };
  const report = async () => (await client.get("reports/latest"))?.value;
  return { cluster, client, start, report };
}

test("the leader writes reports once the flag is on", async () => {
  const { client, start, report } = await setUp(1);
  start("alice");
  const leader = await client.election("reports/leader").observe();
  await expect.poll(() => leader.value?.candidate).toBe("alice");
  leader.close();
  expect(await report()).toBeUndefined();

  await client.put("flags/reports", "on");
  await expect.poll(report).toBe("written by alice");
});

test("another instance takes over when the elected one stops", async () => {
  const { client, start, report } = await setUp(1);
  await client.put("flags/reports", "on");
  const alice = start("alice");
  await expect.poll(report).toBe("written by alice");

  start("bob");
  await alice.stop();
  await expect.poll(report).toBe("written by bob");
});

test("reports continue after the leader of the cluster is killed", async () => {
  const { cluster, client, start, report } = await setUp(3);
  await client.put("flags/reports", "on");
  start("alice");
  await expect.poll(report).toBe("written by alice");

  await cluster.killLeader();
  await client.delete("reports/latest");
  await expect.poll(report).toBe("written by alice");
});
