/**
 * A leader leaves a joint configuration only after a removed member has learned that its clients'
 * writes are committed.
 */
import { expect, test } from "vitest";
import { isJoint } from "../../../src/core/raft/membership.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import type { Index, NodeId } from "../../../src/core/raft/types.ts";
import { ELECTION_MS, TestLeader } from "./test-leader.ts";
import { TICK_MS } from "./defaults.ts";

const REMOVED = "n3" as NodeId;

/** Removes n3. Only n2 acknowledges the joint entry. */
function remove(leader: TestLeader): Index {
  const taken = leader.raft.change([{ type: "remove", id: REMOVED }], leader.now as Millis);
  if ("refused" in taken) throw new Error(taken.refused);
  leader.drain();
  leader.receive("n2", { type: "appended", matchIndex: taken.index });
  return taken.index;
}

/** Removes n3 while one of its clients is waiting for a write. */
function removeAfterWrite(leader: TestLeader): Index {
  leader.raft.awaitCommit(REMOVED, leader.propose());
  const index = remove(leader);
  leader.tick();
  return index;
}

function isChanging({ raft }: TestLeader): boolean {
  return isJoint(raft.core.configuration);
}

test("a removal completes only after the member learns that its write committed", () => {
  const leader = new TestLeader("n1,n2,n3");
  const joint = removeAfterWrite(leader);
  expect(leader.raft.core.log.committed).toBe(joint);
  expect(isChanging(leader)).toBe(true);
  // The write's append was lost, so the member rejects the commit notification.
  const rejection = { type: "appendRejected", prevIndex: joint, hint: 1, hintTerm: 1 };
  expect(leader.receive(REMOVED, rejection).messages).toMatchObject([
    { to: REMOVED, type: "append", prevIndex: 1, commit: joint },
  ]);
  leader.tick();
  expect(isChanging(leader)).toBe(true);
  leader.receive(REMOVED, { type: "appended", matchIndex: joint });
  expect(isChanging(leader)).toBe(false);
});

test("the leader waits at most an election timeout for a lagging removed member", () => {
  const leader = new TestLeader("n1,n2,n3");
  removeAfterWrite(leader);
  const end = leader.now + ELECTION_MS;
  while (leader.now < end - 2 * TICK_MS) {
    for (const id of ["n2", REMOVED]) leader.receive(id, { type: "heartbeatResponse", readSeq: 0 });
    leader.tick();
    expect(isChanging(leader)).toBe(true);
  }
  for (let left = 3; left > 0; left--) leader.tick();
  expect(isChanging(leader)).toBe(false);
});

test("a member that is not being removed does not delay the change by awaiting a commit", () => {
  const leader = new TestLeader("n1,n2,n3");
  leader.raft.awaitCommit("n2" as NodeId, 5 as Index);
  remove(leader);
  expect(isChanging(leader)).toBe(false);
});
