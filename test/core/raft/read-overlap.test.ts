/** Overlapping read rounds: a read need not wait for an earlier round, and never uses one (R1). */
import { expect, test } from "vitest";
import type { Ready } from "../../../src/core/raft/message.ts";
import { TestLeader } from "./test-leader.ts";

const OVERLAP_MS = 2;
const HEDGE_MS = 5;

const roundsIn = ({ messages }: Ready) =>
  messages.flatMap((m) => (m.type === "heartbeat" ? [`${m.to}:${m.readSeq}`] : []));
const tokensIn = ({ reads }: Ready) => reads.map(({ token }) => token);

function read(leader: TestLeader, token: number): Ready {
  leader.raft.read(token);
  return leader.drain();
}

const respond = (leader: TestLeader, readSeq: number) =>
  leader.receive("n2", { type: "heartbeatResponse", readSeq });

test("a second ReadIndex round starts after a delay, and each confirms only its own reads", () => {
  const leader = new TestLeader("n1,n2", { readOverlapMs: OVERLAP_MS });
  expect(roundsIn(read(leader, 1))).toEqual(["n2:1"]);
  const early = read(leader, 2);
  expect([roundsIn(early), early.tickAt]).toEqual([[], leader.now + OVERLAP_MS]);
  expect(roundsIn(leader.tick(OVERLAP_MS))).toEqual(["n2:2"]);
  read(leader, 3);
  expect(tokensIn(respond(leader, 1))).toEqual([1]);
  const second = respond(leader, 2);
  expect([tokensIn(second), roundsIn(second)]).toEqual([[2], ["n2:3"]]);
});

test("a later ReadIndex round confirms earlier ones, each at its own commit index", () => {
  const leader = new TestLeader("n1,n2", { readOverlapMs: OVERLAP_MS });
  read(leader, 1);
  const matchIndex = leader.propose();
  leader.tick(OVERLAP_MS);
  leader.receive("n2", { type: "appended", matchIndex });
  read(leader, 2);
  expect(respond(leader, 2).reads.map(({ index }) => index)).toEqual([matchIndex - 1, matchIndex]);
});

test("ReadIndex rounds in flight are limited while the quorum does not respond", () => {
  const leader = new TestLeader("n1,n2", { readOverlapMs: OVERLAP_MS });
  for (let token = 0; token < 100; token++) {
    read(leader, token);
    leader.tick(OVERLAP_MS);
  }
  expect(leader.raft.core.reads.seq).toBe(32);
  expect(tokensIn(respond(leader, 32))).toHaveLength(32);
  expect(tokensIn(respond(leader, 33))).toHaveLength(68);
});

/** A leader that sends its next round only to n2. */
function hedgingLeader(): TestLeader {
  const leader = new TestLeader("n1,n2,n3", { readOverlapMs: OVERLAP_MS, readHedgeMs: HEDGE_MS });
  read(leader, 0);
  respond(leader, 1);
  return leader;
}

test("new ReadIndex rounds do not postpone the fallback to another follower", () => {
  const leader = hedgingLeader();
  const sent = [1, 2, 3].flatMap((token) => [read(leader, token), leader.tick(OVERLAP_MS)]);
  expect(sent.flatMap(roundsIn)).toContain("n3:4");
});

test("a confirmed ReadIndex round does not cancel the fallback for a later round", () => {
  const leader = hedgingLeader();
  read(leader, 1);
  leader.tick(OVERLAP_MS);
  read(leader, 2);
  expect(tokensIn(respond(leader, 2))).toEqual([1]);
  expect(roundsIn(leader.tick(HEDGE_MS))).toContain("n3:3");
});
