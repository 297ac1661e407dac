/** Tests the image under faults and load, with other settings, and in membership changes. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { until } from "../support/until.ts";
import { runChaos } from "./chaos.ts";
import { DockerCluster, type DockerNode } from "./docker-cluster.ts";
import { engineMissing } from "./engine.ts";

describe.skipIf(engineMissing !== null)(engineMissing ?? "three containers", () => {
  let cluster: DockerCluster;
  beforeAll(async () => {
    cluster = await DockerCluster.start();
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  test("the cluster stays linearizable under node kills, pauses and partitions", async () => {
    await runChaos(cluster);
  });

  test("the image has a default client URL, and requires TLS or --insecure", async () => {
    const container = await cluster.startStandalone({});
    expect(await container.wait()).toEqual(expect.objectContaining({ StatusCode: 2 }));
    const logs = await container.logs({ stderr: true });
    expect(logs.toString()).toMatch(/--client-listen 0\.0\.0\.0 has no TLS/);
  });

  test("the image runs with a custom user, a custom port and a read-only file system", async () => {
    const container = await cluster.startStandalone({
      User: "12345",
      Env: [
        "QUORATE_CLIENT_URL=http://127.0.0.1:6001",
        "QUORATE_CLIENT_LISTEN=0.0.0.0:6001",
        "QUORATE_INSECURE=true",
      ],
      HostConfig: { ReadonlyRootfs: true },
    });
    const isHealthy = async () => (await container.inspect()).State.Health?.Status === "healthy";
    await until("the container is healthy", isHealthy);
    await container.stop();
    expect((await container.inspect()).State.ExitCode).toBe(0);
  });

  test("the cluster grows to five members, then shrinks to three without its leader", async () => {
    const founders = cluster.nodes;
    const five = ["n1", "n2", "n3", "n4", "n5"];
    const votersAre = (node: DockerNode, names: readonly string[]) => {
      const areThese = async () => (await node.voters()).join() === names.join();
      return until(`${node.name} knows ${names.join()} as voters`, areThese);
    };
    await cluster.nodes[0]?.put("k", "of three");
    const joined = [await cluster.join("n4"), await cluster.join("n5")];
    for (const node of joined) {
      await votersAre(node, five);
      expect(await node.get("k")).toBe("of three");
    }
    await joined[1]?.put("k", "of five");

    const old = await cluster.leader(founders);
    const names = five.filter((name) => name !== old.name);
    const [stays = old] = joined;
    expect(await stays.quorate("member", "remove", old.name)).toMatchObject({ code: 0 });
    for (const node of cluster.others(old)) await votersAre(node, names);
    const knowsRemoval = async () => (await old.quorate("get", "k")).code !== 0;
    await until("the removed node refuses requests", knowsRemoval);
    await cluster.remove(old);
    expect(await stays.quorate("member", "remove", "n5")).toMatchObject({ code: 0 });
    await votersAre(
      stays,
      names.filter((name) => name !== "n5"),
    );
    expect(await stays.get("k")).toBe("of five");
  });
});
