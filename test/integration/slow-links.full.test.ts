/** On slow links, raising the election timeout is the only setting that an operator needs. */
import { expect, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { Cluster } from "../support/cluster.ts";
import { eventually } from "../support/until.ts";

const ONE_WAY_MS = 600;

test("with a 1.2 s round trip between nodes, all accept writes and reach their peers", async () => {
  const settings = { "election-ms": 8_000 };
  await using cluster = await Cluster.start({ partitionable: true, settings });
  for (const { proxy } of cluster.members) {
    proxy?.slowDown({ minMs: ONE_WAY_MS, maxMs: ONE_WAY_MS });
    // New connections must succeed too.
    proxy?.reset();
  }
  const checks = cluster.members.map(async ({ name, url }) => {
    await using client = new QuorateClient({ endpoints: [url], timeoutMs: 60_000 });
    for (const value of ["1", "2", "3"]) await client.put(name, value);
    expect(await client.get(name)).toMatchObject({ value: "3", version: 3 });
    await eventually(async () => {
      const overview: unknown = await (await fetch(`${url}/v1/overview`)).json();
      expect(overview).toMatchObject({ members: cluster.members.map(() => ({ reachable: true })) });
    });
  });
  await Promise.all(checks);

  // A node that starts must identify its peers over the slow links.
  const [follower] = await cluster.followers();
  await follower?.kill();
  follower?.start();
  await using client = new QuorateClient({ endpoints: [follower?.url ?? ""], timeoutMs: 60_000 });
  await cluster.ready();
  await client.put("after the restart", "v");
});
