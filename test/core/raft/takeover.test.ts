/** Inputs that share a turn of the driver. The scripts drain a node after each input. */
import { expect, test } from "vitest";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { ELECTION_MS, TestLeader } from "./test-leader.ts";

/** An append of one entry that follows the node's log, and is not committed. */
function appendTo({ raft: { core } }, term) {
  const { lastIndex: prevIndex, lastTerm: prevTerm, lastTime: time, committed: commit } = core.log;
  const data = new Uint8Array(1);
  const entry = makeEntry({ index: prevIndex + 1, term, time, kind: "command", data });
  return { type: "append", term, prevIndex, prevTerm, entries: [entry], commit };
}

/** Returns n1 as a follower that has just polled the voters, because n2 does not commit. */
function stalledFollower() {
  const node = new TestLeader("n1,n2,n3");
  node.receive("n2", appendTo(node, 2));
  const heartbeat = { type: "heartbeat", commit: 1, readSeq: 0, time: 0 };
  const isPoll = ({ type }) => type === "preVote";
  while (!node.tick().messages.some(isPoll)) {
    expect(node.now).toBeLessThan(10 * ELECTION_MS);
    node.receive("n2", heartbeat);
  }
  return node;
}

function stepMessage({ raft, now }, from, body) {
  raft.step({ type: "message", message: { from, to: "n1", ...body } }, now);
}

test("a follower does not poll against a new leader for the stall of the previous one", () => {
  const node = stalledFollower();
  stepMessage(node, "n3", appendTo(node, 3));
  expect(node.tick().messages).toEqual([]);
});

test("a follower does not support a takeover from a new leader for that stall", () => {
  const node = stalledFollower();
  stepMessage(node, "n3", appendTo(node, 3));
  const poll = { type: "preVote", term: 3, round: 1, lastIndex: 3, lastTerm: 3 };
  const { messagesAfterPersist } = node.receive("n2", poll);
  const response = messagesAfterPersist.find(({ type }) => type === "preVoteResponse");
  expect(response).toMatchObject({ granted: false });
});

test("a stalled follower stops polling once its leader is silent, and then campaigns", () => {
  const node = stalledFollower();
  const polledAt = node.now;
  while (!node.tick().messages.some(({ type }) => type === "preVote"))
    expect(node.now).toBeLessThan(polledAt + 3 * ELECTION_MS);
  expect(node.raft.core.role.kind).toBe("precandidate");
});

test("a leader agrees to a takeover if a quorum gets its heartbeats, but not its entries", () => {
  const leader = new TestLeader("n1,n2,n3,n4,n5");
  const matchIndex = leader.propose();
  leader.drain();
  leader.receive("n2", { type: "appended", matchIndex });
  const response = { type: "heartbeatResponse", readSeq: 0, receivedIndex: matchIndex - 1 };
  for (const end = leader.now + 3 * ELECTION_MS; leader.now < end; leader.tick())
    for (const id of leader.raft.core.otherVoters) leader.receive(id, response);
  const { messages } = leader.receive("n2", { type: "timeoutNow" });
  expect(messages).toContainEqual(expect.objectContaining({ type: "timeoutNow", to: "n2" }));
});
