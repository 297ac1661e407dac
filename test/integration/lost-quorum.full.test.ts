/** A majority is killed while clients write, and nothing is lost when it restarts. */
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { Cluster, ELECTION_MAX_MS } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

let cluster: Cluster;
beforeEach(async () => {
  cluster = await Cluster.start();
});
afterEach(() => cluster[Symbol.asyncDispose]());

test("no write is acknowledged while two of three nodes are down, and none is lost", async () => {
  const leader = await cluster.leader();
  const [follower, survivor] = cluster.members.filter((member) => member !== leader);
  if (follower === undefined || survivor === undefined) throw new Error("no followers");
  const writers = new Writers(cluster.members, 16);
  onTestFinished(() => writers.stop());
  await writers.more(300);

  await Promise.all([leader.kill(), follower.kill()]);
  const killedAt = performance.now();
  await until("the delay has elapsed", () => performance.now() - killedAt > 2 * ELECTION_MAX_MS);
  // A stall of the survivor does not count towards its election timeout.
  await until("the survivor has no leader", async () => (await survivor.status())?.leader === null);
  expect(writers.acknowledged.filter(({ sentAt }) => sentAt > killedAt)).toEqual([]);
  await until("the survivor is not ready", async () => !(await survivor.isReady()));

  leader.start();
  await writers.more(100);
  follower.start();
  await cluster.ready();
  await writers.stop();
  for (const member of cluster.members) expect(await writers.missing(member)).toEqual([]);
});

test("no write is lost when all nodes are killed at once", async () => {
  const writers = new Writers(cluster.members, 16);
  onTestFinished(() => writers.stop());
  for (let round = 0; round < 2; round++) {
    await writers.more(300);
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const member of cluster.members) member.start();
    await cluster.ready();
  }
  await writers.more(100);
  await writers.stop();
  for (const member of cluster.members) expect(await writers.missing(member)).toEqual([]);
});
