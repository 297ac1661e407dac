/** Hedged read rounds: sent to the last round's quorum first, and to the others after a delay. */
import { expect, test } from "vitest";
import type { Ready } from "../../src/raft/message.ts";
import { TestLeader } from "./test-leader.ts";

const HEDGE_MS = 5;

const recipientsIn = ({ messages }: Ready) =>
  messages.flatMap(({ type, to }) => (type === "heartbeat" ? [to] : []));

function read(lead: TestLeader): Ready {
  lead.raft.read(1);
  return lead.drain();
}

function respond(lead: TestLeader, from: string): Ready {
  return lead.receive(from, { type: "heartbeatResponse", readSeq: lead.raft.core.reads.seq });
}

/** A leader whose first round of reads the `quick` followers have confirmed. */
function leaderAfterRound(nodes: string, ...quick: string[]): TestLeader {
  const lead = new TestLeader(nodes, { readHedgeMs: HEDGE_MS });
  lead.tick();
  expect(recipientsIn(read(lead))).toEqual(nodes.split(",").slice(1));
  expect(quick.flatMap((id) => respond(lead, id).reads)).toHaveLength(1);
  return lead;
}

test("a read round goes only to the fastest quorum, and waits for its responses", () => {
  const lead = leaderAfterRound("n1,n2,n3", "n3");
  respond(lead, "n2");
  const asked = read(lead);
  expect([recipientsIn(asked), asked.reads]).toEqual([["n3"], []]);
  const confirmed = respond(lead, "n3");
  expect([confirmed.reads.length, confirmed.tickAt]).toEqual([1, null]);
  expect(recipientsIn(lead.tick())).toEqual([]);
});

test("if the fastest follower is silent, the round goes to all, and another replaces it", () => {
  const lead = leaderAfterRound("n1,n2,n3", "n3");
  expect(read(lead).tickAt).toBe(lead.now + HEDGE_MS);
  const hedged = lead.tick();
  expect([recipientsIn(hedged), hedged.reads]).toEqual([["n2", "n3"], []]);
  expect(respond(lead, "n2").reads).toHaveLength(1);
  expect(recipientsIn(read(lead))).toEqual(["n2"]);
});

test("a read round also goes to a follower that lacks the commit index", () => {
  const lead = leaderAfterRound("n1,n2,n3", "n3");
  const matchIndex = lead.propose();
  lead.drain();
  for (const id of ["n2", "n3"]) lead.receive(id, { type: "appended", matchIndex });
  expect(recipientsIn(read(lead))).toEqual(["n2", "n3"]);
});

test("all followers still get heartbeats under continuous reads", () => {
  const lead = leaderAfterRound("n1,n2,n3", "n3");
  const asked: string[] = [];
  const end = lead.now + lead.raft.core.options.heartbeatMs;
  while (lead.now <= end) {
    asked.push(...recipientsIn(lead.tick()), ...recipientsIn(read(lead)));
    respond(lead, "n3");
  }
  expect(asked.filter((id) => id === "n2")).toHaveLength(1);
});
