/** A client watch whose node is partitioned from the cluster. */
import { expect, onTestFinished, test } from "vitest";
import { Cluster } from "../support/cluster.ts";
import { watchStarted, clientOf, take } from "./fixtures.ts";

test("a watch fails over from a partitioned node without missing events", async () => {
  const cluster = await Cluster.start({ partitionable: true });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const [isolated, other] = await cluster.followers();
  if (isolated === undefined || other === undefined) throw new Error("no followers");
  const client = clientOf({ endpoints: [isolated.url, other.url] });
  const writer = clientOf({ endpoints: [other.url] });
  const events = client.watch({ prefix: "k" });
  await watchStarted(events);
  await writer.put("k/1", "before");
  expect(await take(events, 1)).toMatchObject([{ key: "k/1" }]);

  cluster.isolate(isolated);
  await writer.put("k/2", "meanwhile");
  expect(await take(events, 1)).toMatchObject([{ key: "k/2", value: "meanwhile" }]);
});
