/** A follower that waits for a snapshot from a hung disk does not count for the quorum check. */
import { expect, test } from "vitest";
import { ELECTION_MS, TestLeader } from "./test-leader.ts";

test.each([
  ["hangs", "follower"],
  ["works", "leader"],
])("a leader whose disk %s while it owes a snapshot ends as %s", (disk, role) => {
  const leader = new TestLeader("n1,n2,n3");
  const { raft } = leader;
  raft.core.role.progress.get("n2").startSnapshot(1, 1);
  if (disk === "hangs") leader.drain = () => raft.drain();
  leader.propose();
  while (leader.now < 30 * ELECTION_MS && raft.core.role.kind === "leader") {
    leader.receive("n2", { type: "heartbeatResponse", readSeq: 0 });
    leader.tick();
  }
  expect(leader.now).toBeGreaterThan(20 * ELECTION_MS);
  expect(raft.core.role.kind).toBe(role);
});
