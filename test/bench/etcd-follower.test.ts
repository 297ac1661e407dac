/** The checks that `make bench NAME=etcd` applies to its reads at a follower. */
import { expect, test } from "vitest";
import { checkDelay } from "../../bench/etcd/follower.ts";
import { underOneLeader } from "../../bench/etcd/loads.ts";

test("a load fails after an election, even if the same node leads again", async () => {
  let term = 4;
  const cluster = { leader: async () => 2, term: async () => term };
  expect(await underOneLeader(cluster, async (leader) => leader)).toBe(2);
  await expect(underOneLeader(cluster, async () => term++)).rejects.toThrow("an election");
});

test.each([3, Number.NaN])("a read of %d ms does not show a round trip of 10 ms", (readMs) => {
  expect(() => checkDelay(readMs, 10)).toThrow("the delay of 10 ms did not apply");
});

test.each([
  [9.5, 10],
  [0.3, 0],
])("a read of %d ms fits a round trip of %d ms", (readMs, roundTripMs) => {
  expect(() => checkDelay(readMs, roundTripMs)).not.toThrow();
});
