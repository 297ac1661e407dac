/** The leader lease, while the members differ in their election timeouts or bounds on drift. */
import { expect, test } from "vitest";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { Prng } from "../../support/prng.ts";
import { emptySavedState, LIMITS, TICK_MS } from "./defaults.ts";
import { parseNodes } from "./notation.ts";
import { ELECTION_MS, TestLeader } from "./test-leader.ts";

const SAME = { electionMs: ELECTION_MS, leaseMs: 900 };
const SHORT = { electionMs: 100, leaseMs: 90 };

function startLeader(more = {}): TestLeader {
  return new TestLeader("n1,n2,n3", { leaseMs: SAME.leaseMs, ...more });
}

/** Waits for the next heartbeat, to which these members respond at once. */
function confirm(leader: TestLeader, promises: Record<string, object | undefined>): void {
  const { reads } = leader.raft.core;
  for (const before = reads.seq; reads.seq === before; ) leader.tick();
  for (const [id, promise] of Object.entries(promises))
    leader.receive(id, { type: "heartbeatResponse", readSeq: reads.seq, promise });
}

/** The first round of a term is confirmed before all promises have arrived, so it takes two. */
function announce(leader: TestLeader, promises: Record<string, object | undefined>): void {
  confirm(leader, promises);
  confirm(leader, promises);
}

function servesByLease(leader: TestLeader, afterMs = 0): boolean {
  leader.raft.read(1, { now: (leader.now + afterMs) as Millis });
  return leader.drain().reads.some(({ byLease }) => byLease);
}

test.each([
  ["the same settings", SAME, 900],
  ["a shorter timeout", SHORT, 90],
  ["a longer timeout", { electionMs: 10_000, leaseMs: 9_000 }, 900],
  ["a larger bound on drift", { electionMs: ELECTION_MS, leaseMs: 500 }, 500],
  ["a shorter timeout and a smaller bound on drift", { electionMs: 100, leaseMs: 98 }, 90],
])("beside a voter with %s, the lease lasts as long as both allow", (_, promise, leaseMs) => {
  const leader = startLeader();
  announce(leader, { n2: SAME, n3: promise });
  expect(servesByLease(leader, leaseMs - 1)).toBe(true);
  expect(servesByLease(leader, leaseMs)).toBe(false);
});

test("there is no lease beside a voter that promises nothing, until it is upgraded", () => {
  const leader = startLeader();
  announce(leader, { n2: SAME, n3: undefined });
  expect(servesByLease(leader)).toBe(false);
  confirm(leader, { n3: SAME, n2: SAME });
  expect(servesByLease(leader)).toBe(true);
});

test("there is no lease beside a voter that acknowledges entries before any heartbeat", () => {
  const leader = startLeader();
  confirm(leader, { n2: SAME });
  expect(servesByLease(leader)).toBe(false);
});

test("a voter that is down for the whole term does not prevent the lease", () => {
  const bootstrap = configurationOf({ voters: parseNodes("n1,n2,n3") });
  const leader = new TestLeader("n1,n2", { leaseMs: SAME.leaseMs, bootstrap });
  confirm(leader, { n2: SAME });
  expect(servesByLease(leader, SAME.leaseMs - 1)).toBe(true);
});

test("a voter that restarts with a shorter timeout shortens the running lease", () => {
  const leader = startLeader();
  announce(leader, { n2: SAME, n3: SAME });
  expect(servesByLease(leader)).toBe(true);
  const readSeq = leader.raft.core.reads.seq;
  leader.receive("n3", { type: "heartbeatResponse", readSeq, promise: SHORT });
  expect(servesByLease(leader, SHORT.leaseMs)).toBe(false);
});

test("a late response of a voter's former process does not lengthen the lease", () => {
  const leader = startLeader();
  confirm(leader, { n2: SAME, n3: SHORT });
  const { seq } = leader.raft.core.reads;
  confirm(leader, {});
  leader.receive("n3", { type: "heartbeatResponse", readSeq: seq, promise: SAME });
  leader.receive("n2", { type: "heartbeatResponse", readSeq: seq + 1, promise: SAME });
  expect(servesByLease(leader, SHORT.leaseMs - 1)).toBe(true);
  expect(servesByLease(leader, SHORT.leaseMs)).toBe(false);
});

test("a learner's timeout limits the lease from its promotion on", () => {
  const [voters, learners] = [parseNodes("n1,n2"), parseNodes("n3")];
  const leader = startLeader({ bootstrap: configurationOf({ voters, learners }) });
  confirm(leader, { n2: SAME, n3: SHORT });
  leader.now += SHORT.leaseMs;
  expect(servesByLease(leader)).toBe(true);
  const change = leader.raft.change([{ type: "promote", id: learners[0] }], leader.now as Millis);
  expect(change).not.toHaveProperty("refused");
  expect(servesByLease(leader)).toBe(false);
});

test.each([
  [90, SHORT],
  [0, undefined],
])("a follower whose own lease would last %i ms promises %o", (leaseMs, promise) => {
  const options = {
    ...LIMITS,
    id: "n2" as NodeId,
    bootstrap: configurationOf({ voters: parseNodes("n1,n2,n3") }),
    heartbeatMs: TICK_MS,
    electionMs: SHORT.electionMs,
    leaseMs,
    random: new Prng("follow"),
  };
  const raft = new Raft(options, emptySavedState, 0 as Millis);
  const message = { type: "heartbeat", from: "n1", to: "n2", term: 1, commit: 0, readSeq: 1 };
  raft.step({ type: "message", message: message as Message }, 0 as Millis);
  const responses = raft.drain().messagesAfterPersist;
  expect(responses.map((each) => [each.type, each.promise])).toEqual([
    ["heartbeatResponse", promise],
  ]);
});
