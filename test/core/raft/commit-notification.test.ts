/** Followers learn the commit index with the next append, a tick later, or at once if waiting. */
import { expect, test } from "vitest";
import type { Ready } from "../../../src/core/raft/message.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { TestLeader } from "./test-leader.ts";

const PEER = "n2" as NodeId;

const commitsIn = ({ messages }: Ready) =>
  messages.flatMap((message) => (message.type === "commit" ? [message.commit] : []));

test("a commit index that no client waits for is sent once, on the next tick", () => {
  const leader = new TestLeader("n1,n2");
  const index = leader.propose();
  leader.drain();
  const ready = leader.receive(PEER, { type: "appended", matchIndex: index });
  expect(ready.committed).toHaveLength(1);
  expect(commitsIn(ready)).toEqual([]);
  expect(commitsIn(leader.tick())).toEqual([index]);
  expect(commitsIn(leader.tick())).toEqual([]);
});

test("the next append carries the commit index instead of a separate message", () => {
  const leader = new TestLeader("n1,n2");
  const index = leader.propose();
  leader.drain();
  leader.receive(PEER, { type: "appended", matchIndex: index });
  leader.propose();
  expect(leader.drain().messages).toMatchObject([{ type: "append", commit: index }]);
  expect(commitsIn(leader.tick())).toEqual([]);
});

test("a follower with waiting clients is sent the commit index at once", () => {
  const leader = new TestLeader("n1,n2");
  const index = leader.propose();
  leader.raft.awaitCommit(PEER, index);
  leader.drain();
  expect(commitsIn(leader.receive(PEER, { type: "appended", matchIndex: index }))).toEqual([index]);
  expect(commitsIn(leader.tick())).toEqual([]);
});

/** Commits one entry, which the follower acknowledges. Returns the leader's output. */
function commitOne(leader: TestLeader, hasWatchers: boolean): Ready {
  const matchIndex = leader.propose();
  leader.drain();
  return leader.receive(PEER, { type: "appended", matchIndex, hasWatchers });
}

test("a follower is sent the commit index at once for as long as it has watchers", () => {
  const leader = new TestLeader("n1,n2");
  leader.tick();
  expect(commitsIn(commitOne(leader, true))).toEqual([2]);
  leader.tick();
  expect(commitsIn(commitOne(leader, false))).toEqual([]);
});

test("watchers cause no extra commit messages between back-to-back writes", () => {
  const leader = new TestLeader("n1,n2");
  leader.tick();
  commitOne(leader, true);
  for (let count = 0; count < 20; count++) {
    expect([leader.tick(1), commitOne(leader, true)].flatMap(commitsIn)).toEqual([]);
  }
  expect(leader.drain().tickAt).toBe(leader.now + 5);
  expect(commitsIn(leader.tick(5))).toEqual([22]);
});

test("a follower that becomes reachable again is contacted before the next heartbeat", () => {
  const leader = new TestLeader("n1,n2");
  leader.propose();
  leader.raft.step({ type: "unreachable", peer: PEER }, leader.now);
  leader.drain();
  leader.raft.step({ type: "reachable", peer: PEER }, leader.now);
  expect(leader.drain().messages.map(({ type }) => type)).toEqual(["heartbeat", "append"]);
});
