/** `lastContactMs` in a node's status, which the scripts do not print. */
import { beforeEach, expect, test } from "vitest";
import type { RaftOptions } from "../../../src/core/raft/options.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Message, Ready } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import type { Index, NodeId } from "../../../src/core/raft/types.ts";
import { LIMITS, TICK_MS, emptySavedState } from "./defaults.ts";
import { parseNodes } from "./notation.ts";

const ELECTION_MS = 1_000;

const OPTIONS: RaftOptions = {
  id: "n1" as NodeId,
  bootstrap: configurationOf({ voters: parseNodes("n1,n2,n3") }),
  heartbeatMs: 100,
  electionMs: ELECTION_MS,
  ...LIMITS,
  random: { below: () => 0 },
};

let raft: Raft;
let now: number;

beforeEach(() => {
  now = 0;
  raft = new Raft(OPTIONS, emptySavedState, 0 as Millis);
});

function settle(): void {
  const ready: Ready = raft.drain();
  if (ready.write === null) return;
  raft.step({ type: "persisted", write: ready.write.number }, now as Millis);
  settle();
}

function receive(from: string, body: object, term: number = raft.core.term): void {
  const message = { from, to: "n1", term, ...body } as Message;
  raft.step({ type: "message", message }, now as Millis);
  settle();
}

function tick(count: number): void {
  for (let at = 0; at < count; at++) {
    now += TICK_MS;
    raft.step({ type: "tick" }, now as Millis);
    settle();
  }
}

function tickUntil(role: string): void {
  while (raft.core.role.kind !== role && now < 10 * ELECTION_MS) tick(1);
  expect(raft.core.role.kind).toBe(role);
}

function lead(): void {
  tickUntil("precandidate");
  receive("n2", { type: "preVoteResponse", round: raft.core.round, granted: true });
  receive("n2", { type: "voteResponse", granted: true });
  expect(raft.core.role.kind).toBe("leader");
}

const contactMs = () => raft.status(now as Millis).lastContactMs;

test("lastContactMs is null before any contact", () => {
  expect(contactMs()).toBeNull();
  tickUntil("precandidate");
  expect(contactMs()).toBeNull();
});

test("a leader that lost its quorum reports its last contact with a quorum", () => {
  lead();
  tick(30);
  receive("n3", { type: "appended", matchIndex: 1 as Index });
  const heardAt = now;
  tickUntil("follower");
  expect(contactMs()).toBe(now - heardAt);
  tickUntil("precandidate");
  expect(contactMs()).toBe(now - heardAt);
  // Past contact with a quorum does not count as having a live leader.
  expect(raft.core.hasLiveLeader).toBe(false);
});

test("a deposed leader reports its last quorum contact until the new leader contacts it", () => {
  lead();
  const heardAt = now;
  now += 50;
  receive("n2", { type: "vote", lastIndex: 9, lastTerm: 9 }, raft.core.term + 1);
  // A leader ignores vote requests, even from a higher term.
  expect(raft.core.role.kind).toBe("leader");
  receive("n2", { type: "higherTerm" }, raft.core.term + 1);
  expect(raft.core.role.kind).toBe("follower");
  expect(contactMs()).toBe(now - heardAt);
  now += 20;
  receive("n2", { type: "heartbeat", commit: 0, readSeq: 0 });
  expect(contactMs()).toBe(0);
});

test("a campaigning follower still reports its last contact with a leader", () => {
  receive("n2", { type: "heartbeat", commit: 0, readSeq: 0 }, 1);
  tickUntil("precandidate");
  receive("n3", { type: "preVoteResponse", round: raft.core.round, granted: true });
  expect(raft.core.role.kind).toBe("candidate");
  expect(contactMs()).toBe(now);
  // The contact time also survives a pre-vote request from that leader, which has stepped down.
  receive("n3", { type: "heartbeat", commit: 0, readSeq: 0 }, 5);
  const heardAt = now;
  now += 30;
  receive("n3", { type: "preVote", round: 1, lastIndex: 0, lastTerm: 0 });
  expect(raft.core.heardLeaderAt).toBeNull();
  expect(contactMs()).toBe(now - heardAt);
});
