/** The leader is killed while clients write: another node takes over, and nothing is lost. */
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { sized } from "../support/sized.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

let cluster: Cluster;
beforeEach(async () => {
  cluster = await Cluster.start();
});
afterEach(() => cluster[Symbol.asyncDispose]());

test("writes continue and none is lost when the leader is killed under load", async () => {
  const leader = await cluster.leader();
  const { term } = await until("the leader responds", () => leader.status());
  const writers = new Writers(cluster.members, sized(16, 64));
  onTestFinished(() => writers.stop());
  const count = sized(100, 500);
  await writers.more(count);

  const killedAt = performance.now();
  await leader.kill();
  const isAfter = ({ at }: { at: number }) => at > killedAt + 1;
  await until("writes are acknowledged again", () => writers.acknowledged.some(isAfter));
  await writers.more(count);

  leader.start();
  await until("the killed node is ready", () => leader.isReady());
  await writers.more(count);
  await writers.stop();
  for (const member of cluster.members) expect(await writers.missing(member)).toEqual([]);
  expect((await until("the leader responds", () => leader.status())).term).toBeGreaterThan(term);
});
