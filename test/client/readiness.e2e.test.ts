/** The client's probes, against real nodes. */
import { expect, onTestFinished, test } from "vitest";
import { parseEndpoint } from "../../src/client/transport/endpoint.ts";
import { HttpClient } from "../../src/client/transport/http-client.ts";
import { ReadinessProbes } from "../../src/client/transport/readiness.ts";
import { stableCluster } from "../support/stable-leader.ts";

test("both probes pass at a healthy node, and that for a quorum fails without one", async () => {
  const cluster = await stableCluster();
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const [leader, ...followers] = cluster.members;
  const endpoint = parseEndpoint(leader.url);
  const http = new HttpClient({}, 60_000);
  onTestFinished(() => http.close());
  const quorum = new ReadinessProbes(http, "/readyz/linearizable_read");
  expect(await new ReadinessProbes(http, "/readyz").isReady(endpoint, 60_000)).toBe(true);
  expect(await quorum.isReady(endpoint, 60_000)).toBe(true);
  await Promise.all(followers.map((follower) => follower.kill()));
  expect(await quorum.isReady(endpoint, 1_000)).toBe(false);
});
