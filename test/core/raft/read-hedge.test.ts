/** Hedged read rounds: sent to the last round's quorum first, and to the others after a delay. */
import { expect, test } from "vitest";
import type { Ready } from "../../../src/core/raft/message.ts";
import { TestLeader } from "./test-leader.ts";

const HEDGE_MS = 5;

const recipientsIn = ({ messages }: Ready) =>
  messages.flatMap(({ type, to }) => (type === "heartbeat" ? [to] : []));

function read(leader: TestLeader): Ready {
  leader.raft.read(1);
  return leader.drain();
}

function respond(leader: TestLeader, from: string): Ready {
  return leader.receive(from, { type: "heartbeatResponse", readSeq: leader.raft.core.reads.seq });
}

/** A leader whose first read round was confirmed by the `quick` followers. */
function leaderAfterRound(nodes: string, ...quick: string[]): TestLeader {
  const leader = new TestLeader(nodes, { readHedgeMs: HEDGE_MS });
  leader.tick();
  expect(recipientsIn(read(leader))).toEqual(nodes.split(",").slice(1));
  expect(quick.flatMap((id) => respond(leader, id).reads)).toHaveLength(1);
  return leader;
}

test("a ReadIndex round goes only to the fastest quorum, and waits for its responses", () => {
  const leader = leaderAfterRound("n1,n2,n3", "n3");
  respond(leader, "n2");
  const asked = read(leader);
  expect([recipientsIn(asked), asked.reads]).toEqual([["n3"], []]);
  const confirmed = respond(leader, "n3");
  expect([confirmed.reads.length, confirmed.tickAt]).toEqual([1, null]);
  expect(recipientsIn(leader.tick())).toEqual([]);
});

test("a ReadIndex round falls back to other followers if the fastest does not respond", () => {
  const leader = leaderAfterRound("n1,n2,n3", "n3");
  expect(read(leader).tickAt).toBe(leader.now + HEDGE_MS);
  const hedged = leader.tick();
  expect([recipientsIn(hedged), hedged.reads]).toEqual([["n2", "n3"], []]);
  expect(respond(leader, "n2").reads).toHaveLength(1);
  expect(recipientsIn(read(leader))).toEqual(["n2"]);
});

test("a ReadIndex round also goes to a follower that lacks the commit index", () => {
  const leader = leaderAfterRound("n1,n2,n3", "n3");
  const matchIndex = leader.propose();
  leader.drain();
  for (const id of ["n2", "n3"]) leader.receive(id, { type: "appended", matchIndex });
  expect(recipientsIn(read(leader))).toEqual(["n2", "n3"]);
});

test("all followers still get heartbeats under continuous reads", () => {
  const leader = leaderAfterRound("n1,n2,n3", "n3");
  const asked: string[] = [];
  const end = leader.now + leader.raft.core.options.heartbeatMs;
  while (leader.now <= end) {
    asked.push(...recipientsIn(leader.tick()), ...recipientsIn(read(leader)));
    respond(leader, "n3");
  }
  expect(asked.filter((id) => id === "n2")).toHaveLength(1);
});
