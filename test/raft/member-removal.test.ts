/**
 * A leader leaves a joint configuration only after a removed member learns its clients' commits.
 */
import { expect, test } from "vitest";
import { isJoint } from "../../src/raft/membership.ts";
import type { Millis } from "../../src/lib/clock.ts";
import type { Index, NodeId } from "../../src/raft/types.ts";
import { ELECTION_MS, TestLeader } from "./test-leader.ts";
import { TICK_MS } from "./defaults.ts";

const REMOVED = "n3" as NodeId;

/** Removes n3. Only n2 acknowledges the joint entry. */
function remove(lead: TestLeader): Index {
  const taken = lead.raft.change([{ type: "remove", id: REMOVED }], lead.now as Millis);
  if ("refused" in taken) throw new Error(taken.refused);
  lead.drain();
  lead.receive("n2", { type: "appended", matchIndex: taken.index });
  return taken.index;
}

/** Removes n3 while one of its clients is waiting for a write. */
function removeAfterWrite(lead: TestLeader): Index {
  lead.raft.awaitCommit(REMOVED, lead.propose());
  const index = remove(lead);
  lead.tick();
  return index;
}

function isChanging({ raft }: TestLeader): boolean {
  return isJoint(raft.core.configuration);
}

test("the joint configuration lasts until the removed member is sent the commit it awaits", () => {
  const lead = new TestLeader("n1,n2,n3");
  const joint = removeAfterWrite(lead);
  expect(lead.raft.core.log.committed).toBe(joint);
  expect(isChanging(lead)).toBe(true);
  const { messages } = lead.receive(REMOVED, { type: "appended", matchIndex: joint });
  expect(messages).toContainEqual(
    expect.objectContaining({ to: REMOVED, type: "commit", commit: joint }),
  );
  lead.tick();
  expect(isChanging(lead)).toBe(false);
});

test("the leader waits at most an election timeout for a lagging removed member", () => {
  const lead = new TestLeader("n1,n2,n3");
  removeAfterWrite(lead);
  const end = lead.now + ELECTION_MS;
  while (lead.now < end - 2 * TICK_MS) {
    for (const id of ["n2", REMOVED]) lead.receive(id, { type: "heartbeatResponse", readSeq: 0 });
    lead.tick();
    expect(isChanging(lead)).toBe(true);
  }
  for (let left = 3; left > 0; left--) lead.tick();
  expect(isChanging(lead)).toBe(false);
});

test("a remaining member that awaits a commit does not delay the change", () => {
  const lead = new TestLeader("n1,n2,n3");
  lead.raft.awaitCommit("n2" as NodeId, 5 as Index);
  remove(lead);
  expect(isChanging(lead)).toBe(false);
});
