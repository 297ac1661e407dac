/** The log messages about a node's state. */
import { expect, test } from "vitest";
import {
  roleChangeMessage,
  snapshotMessage,
  statusMessage,
} from "../../../src/server/monitoring/status-messages.ts";
import type { RaftStatus } from "../../../src/core/raft/status.ts";
import type { Index, NodeId } from "../../../src/core/raft/types.ts";

const before = {
  id: "n1",
  term: 3,
  role: "follower",
  leader: "n2",
  lastIndex: 5,
  lastTerm: 3,
  committed: 4,
  applied: 4,
} as unknown as RaftStatus;
const now = { ...before, term: 4, role: "leader", leader: "n1", applied: 4 } as RaftStatus;

test("each step of an election is logged as a sentence", () => {
  const after = (change: object, from = before) => roleChangeMessage({ ...now, ...change }, from);
  expect([
    after({ role: "precandidate", term: 3, leader: null }),
    after({ role: "candidate", leader: null }),
    after({}),
    after({ role: "follower", leader: null }, now),
    after({ role: "follower", term: 5, leader: "n3" }),
  ]).toEqual([
    "n1 has no leader in term 3, and asks whether it could win an election with its log, " +
      "which ends at entry 5 of term 3",
    "n1 starts an election for term 4",
    "n1 is elected leader for term 4",
    "n1 steps down as leader, and waits for a leader in term 4",
    "n1 follows the leader n3 in term 5",
  ]);
});

test("the status message shows the Raft state and the size of the store", () => {
  expect(statusMessage(now, { keys: 7, revision: 12 })).toBe(
    "state=leader leader=n1 term=4 commit=4 applied=4 keys=7 revision=12",
  );
  expect(statusMessage({ ...before, leader: null }, { keys: 0, revision: 1 })).toContain(
    "leader=- ",
  );
});

test("each snapshot event has a log message", () => {
  const index = 30 as Index;
  const n2 = "n2" as NodeId;
  const lines = [
    snapshotMessage({ type: "saved", index, bytes: 512, ms: 3.4 }),
    snapshotMessage({ type: "sending", index, to: n2 }),
    snapshotMessage({ type: "sent", to: n2, ok: false }),
    snapshotMessage({ type: "received", index, from: n2 }),
    snapshotMessage({ type: "installed", index }),
  ];
  expect(lines).toEqual([
    "snapshot 30 saved: 512 bytes in 3 ms",
    "snapshot 30 is being sent to n2",
    "snapshot sent to n2: failed, will retry",
    "snapshot 30 received from n2",
    "snapshot 30 installed",
  ]);
});
