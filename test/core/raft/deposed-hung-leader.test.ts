/** A node that cannot save a new term gets no commits with which to compare its disk. */
import { expect, test } from "vitest";
import { ELECTION_MS, TestLeader } from "./test-leader.ts";

test("a deposed leader reports its disk as hung until the disk works", () => {
  const node = new TestLeader("n1,n2,n3");
  const { raft } = node;
  node.drain = () => raft.drain();
  node.propose();
  const hungAt = node.now;
  while (node.now < hungAt + 10 * ELECTION_MS) {
    node.receive("n2", { type: "heartbeat", term: 2, commit: 0, readSeq: 0 });
    node.tick();
    expect(raft.status(node.now).diskHangs).toBe(node.now >= hungAt + 2 * ELECTION_MS);
  }
  raft.step({ type: "persisted", write: Infinity }, node.now);
  expect(raft.status(node.now).diskHangs).toBe(false);
});
