/** What a leader appends beyond its limits. */
import { expect, test } from "vitest";
import { TestLeader } from "./test-leader.ts";

/** Proposes until the leader refuses, and returns how many commands it has appended. */
function fill(leader: TestLeader, isUrgent: boolean): number {
  let count = 0;
  while (leader.raft.propose([new Uint8Array(100)], leader.now, isUrgent) !== "busy") count += 1;
  return count;
}

test.each([
  { limit: "unappliedEntriesMax", value: 40 },
  { limit: "unappliedBytesMax", value: 5_000 },
  { limit: "logBytesMax", value: 5_000 },
])("other commands cannot use up the reserve for urgent ones at $limit", ({ limit, value }) => {
  const leader = new TestLeader("n1,n2,n3", { [limit]: value });
  const ordinary = fill(leader, false);
  const urgent = fill(leader, true);
  expect(urgent).toBeGreaterThan(0);
  expect(urgent).toBeLessThan(ordinary / 3);
});
