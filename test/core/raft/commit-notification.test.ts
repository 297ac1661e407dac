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
function commitOne(leader: TestLeader, hasWaiters: boolean): Ready {
  const matchIndex = leader.propose();
  leader.drain();
  return leader.receive(PEER, { type: "appended", matchIndex, hasWaiters });
}

test("a follower is sent the commit index at once for as long as it has waiters", () => {
  const leader = new TestLeader("n1,n2");
  leader.tick();
  expect(commitsIn(commitOne(leader, true))).toEqual([2]);
  leader.tick();
  expect(commitsIn(commitOne(leader, false))).toEqual([]);
});

/** Writes at this interval. Returns how many of the last 50 commits got a message at once. */
function countImmediateCommits(intervalMs: number): number {
  const leader = new TestLeader("n1,n2");
  const counts = Array.from({ length: 100 }, () => {
    leader.tick(intervalMs);
    return commitsIn(commitOne(leader, true)).length;
  });
  return counts.slice(50).filter((count) => count > 0).length;
}

test("at 200 writes a second, waiters get each commit at once", () => {
  expect(countImmediateCommits(5)).toBe(50);
});

test("while one client writes back to back, the appends carry the commits for waiters", () => {
  expect(countImmediateCommits(3)).toBe(0);
});

test("the last commit of a sustained load is sent after a short delay", () => {
  const leader = new TestLeader("n1,n2");
  for (let count = 0; count < 50; count++) commitOne(leader, true);
  expect(leader.drain().tickAt).toBe(leader.now + 4);
  expect(commitsIn(leader.tick(4))).toEqual([51]);
});

test.each([
  ["a forwarded write", (leader: TestLeader) => leader.raft.awaitCommit(PEER, 2)],
  [
    "waiters",
    (leader: TestLeader) =>
      leader.receive(PEER, { type: "appended", matchIndex: 1, hasWaiters: true }),
  ],
])("a follower with %s is sent the commit before it acknowledges the entry", (_, wait) => {
  const leader = new TestLeader("n1,n2,n3");
  wait(leader);
  leader.propose();
  leader.drain();
  expect(leader.receive("n3", { type: "appended", matchIndex: 2 }).messages).toMatchObject([
    { to: PEER, type: "append", prevIndex: 2, entries: [], commit: 2 },
  ]);
  const ack = { type: "appended", matchIndex: 2, hasWaiters: true };
  expect(leader.receive(PEER, ack).messages).toEqual([]);
});

test("a follower with waiters gets committed entries despite a full window", () => {
  const leader = new TestLeader("n1,n2,n3", { window: { messages: 1, bytes: 1_000_000 } });
  leader.receive(PEER, { type: "appended", matchIndex: 1, hasWaiters: true });
  const [, { messages }] = [2, 3].map((matchIndex) => {
    leader.propose();
    leader.drain();
    return leader.receive("n3", { type: "appended", matchIndex });
  });
  expect(messages).toMatchObject([{ to: PEER, entries: [{ index: 3 }], commit: 3 }]);
});

test("a follower that becomes reachable again is contacted before the next heartbeat", () => {
  const leader = new TestLeader("n1,n2");
  leader.propose();
  leader.raft.step({ type: "unreachable", peer: PEER }, leader.now);
  leader.drain();
  leader.raft.step({ type: "reachable", peer: PEER }, leader.now);
  expect(leader.drain().messages.map(({ type }) => type)).toEqual(["heartbeat", "append"]);
});
