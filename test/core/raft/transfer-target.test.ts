/** Which voter a leader chooses when a transfer names no target. */
import { expect, test } from "vitest";
import type { Millis } from "../../../src/lib/clock.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { TestLeader } from "./test-leader.ts";

function targetOf(leader: TestLeader, unreachable: readonly string[]) {
  const now = leader.now as Millis;
  for (const peer of unreachable) {
    leader.raft.step({ type: "unreachable", peer: peer as NodeId }, now);
  }
  return leader.raft.transfer(null, now);
}

test.each([
  { unreachable: [], target: "n2" },
  { unreachable: ["n2"], target: "n3" },
  { unreachable: ["n2", "n3"], target: "n2" },
])("with $unreachable unreachable, leadership goes to $target", ({ unreachable, target }) => {
  const leader = new TestLeader("n1,n2,n3");
  const matchIndex = leader.propose();
  leader.drain();
  leader.receive("n2", { type: "appended", matchIndex });
  expect(targetOf(leader, unreachable)).toEqual({ target });
});

test("among equal logs, leadership goes to the voter that acknowledged first", () => {
  const leader = new TestLeader("n1,n2,n3");
  const matchIndex = leader.propose();
  leader.drain();
  leader.receive("n3", { type: "appended", matchIndex });
  leader.now += 20;
  leader.receive("n2", { type: "appended", matchIndex });
  expect(targetOf(leader, [])).toEqual({ target: "n3" });
});
