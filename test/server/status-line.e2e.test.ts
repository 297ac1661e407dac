/** The status line in the log of a real node. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";

test("a node logs its status only when it has changed", async () => {
  await using cluster = await Cluster.start({ size: 1, settings: { "status-seconds": "1" } });
  const [member] = cluster.members;
  const lines = () => {
    return member.process.lines.map(({ msg }) => msg).filter((msg) => msg.startsWith("state="));
  };
  await sleep(3_500);
  await put(member, "k", "v");
  await expect.poll(() => lines().at(-1)).toContain("keys=1");
  expect(lines()).toEqual([...new Set(lines())]);
});
