/** What a leader appends beyond its limits, and what it knows to have crossed the network. */
import { expect, test } from "vitest";
import { deliveredIndex } from "../../../src/core/raft/delivery.ts";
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

test("an entry is delivered when a quorum has read it, although no disk has it", () => {
  const unread = { n2: 0, n3: 0 };
  const probeBacklog = (id) => ({ bytes: unread[id], ms: 0 });
  const leader = new TestLeader("n1,n2,n3", { probeBacklog });
  const { core } = leader.raft;
  const first = core.log.lastIndex + 1;
  for (let count = 0; count < 4; count++) leader.raft.propose([new Uint8Array(10_000)], leader.now);
  expect(deliveredIndex(core)).toBe(first - 1);
  leader.drain();
  const deliveredWith = (n2: number, n3: number) => {
    Object.assign(unread, { n2, n3 });
    return deliveredIndex(core) - first + 1;
  };
  expect(deliveredWith(Infinity, Infinity)).toBe(0);
  expect(deliveredWith(41_000, 21_000)).toBe(2);
  // Only heartbeats are unread.
  expect(deliveredWith(200, 41_000)).toBe(4);
  expect(core.log.committed).toBe(first - 1);
});
