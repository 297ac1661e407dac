/** Every node of a cluster is replaced under load, without a failed request. */
import { expect, onTestFinished, test } from "vitest";
import { call } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { names, NodeReplacement } from "./replace-nodes.ts";

async function hashesOf(members: readonly Member[], revision: unknown): Promise<unknown[]> {
  const path = `/v1/admin/hash?revision=${String(revision)}`;
  const replies = await Promise.all(members.map((member) => call(`${member.url}${path}`)));
  return replies.map(({ status, body }) => (status === 200 ? body["hash"] : body));
}

test("no write fails or is lost while every node is replaced under load", {
  timeout: 300_000,
}, async () => {
  const cluster = await Cluster.start();
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const growth = new NodeReplacement(cluster);
  const { writers } = growth;
  await growth.replaceAll();
  await writers.stop();

  expect(names(growth.members)).toBe("n4 n5 n6");
  const failed = writers.failures.filter(({ node, at }) => {
    const endedAt = growth.endedAt.get(node);
    return endedAt === undefined || at < endedAt;
  });
  expect(failed).toEqual([]);
  for (const member of growth.members) expect(await writers.missing(member)).toEqual([]);
  const [one] = growth.members;
  const { revision } = (await call(`${one?.url}/v1/admin/hash`)).body;
  const [hash, ...others] = await hashesOf(growth.members, revision);
  expect(String(hash)).toMatch(/^[0-9a-f]{64}$/);
  expect(others).toEqual([hash, hash]);
});
