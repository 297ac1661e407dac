/** Cluster time advances while there is a leader, but not while its process is paused. */
import { expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { LIMITS, TICK_MS, emptySavedState } from "./defaults.ts";
import { implausibleReason } from "../../../src/core/raft/plausibility.ts";
import { TestLeader } from "./test-leader.ts";
import { parseNodes } from "./notation.ts";

const HEARTBEAT_MS = 20;

/** A single-node cluster. */
class SingleNode {
  readonly raft: Raft;
  now = 0;

  constructor() {
    const options = {
      id: "n1" as NodeId,
      bootstrap: configurationOf({ voters: parseNodes("n1") }),
      heartbeatMs: HEARTBEAT_MS,
      electionMs: 100,
      ...LIMITS,
      random: new Prng("time"),
    };
    this.raft = new Raft(options, emptySavedState, 0 as Millis);
    while (this.raft.core.role.kind !== "leader") this.tick(TICK_MS);
  }

  tick(ms: number): void {
    this.now += ms;
    this.raft.step({ type: "tick" }, this.now as Millis);
    const { write } = this.raft.drain();
    if (write === null) return;
    this.raft.step({ type: "persisted", write: write.number }, this.now as Millis);
  }

  get clusterTime(): number {
    return this.raft.status(this.now as Millis).clusterTime;
  }
}

test("cluster time advances with the leader's clock", () => {
  const node = new SingleNode();
  const before = node.clusterTime;
  for (let i = 0; i < 100; i++) node.tick(TICK_MS);
  expect(node.clusterTime).toBe(before + 100 * TICK_MS);
});

test("cluster time excludes a pause of the leader's process", () => {
  const node = new SingleNode();
  node.tick(TICK_MS);
  const before = node.clusterTime;
  node.tick(60_000);
  expect(node.clusterTime).toBe(before + HEARTBEAT_MS);
  node.tick(TICK_MS);
  expect(node.clusterTime).toBe(before + HEARTBEAT_MS + TICK_MS);
});

test("cluster time never falls behind entries appended before a pause was detected", () => {
  const node = new SingleNode();
  node.tick(TICK_MS);
  const before = node.clusterTime;
  node.now += 60_000;
  node.raft.propose([new Uint8Array()], node.now as Millis);
  node.tick(TICK_MS);
  expect(node.clusterTime).toBeGreaterThanOrEqual(before + 60_000);
});

/** A former leader of term 1, which has heard a leader of term 2 but has none of its entries. */
function deposed() {
  const node = new TestLeader("n1,n2,n3");
  node.tick();
  const own = node.raft.core.clusterTime();
  node.receive("n2", { type: "heartbeat", term: 2, commit: 0, readSeq: 0, time: own + 9_000 });
  return { node, own, core: node.raft.core };
}

test("a new leader ignores the time of a leader whose entries it lacks", () => {
  const { node, own, core } = deposed();
  expect(core.clusterTime()).toBe(own + 9_000);
  node.receive("n2", { type: "timeoutNow", term: 2 });
  node.receive("n3", { type: "voteResponse", term: 3, granted: true });
  expect([core.role.kind, core.log.lastTime]).toEqual(["leader", own]);
});

test.each([
  [1, 0],
  [2, 9_000],
])("a vote has the time of the candidate's last term, %i", (lastTerm, aheadMs) => {
  const { node, own, core } = deposed();
  const vote = { type: "vote", term: 3, lastIndex: 99, lastTerm, isTransfer: true };
  node.raft.step({ type: "message", message: { from: "n3", to: "n1", ...vote } }, node.now);
  expect(core.outboxAfterPersist).toMatchObject([{ granted: true, time: own + aheadMs }]);
});

test("a heartbeat does not announce a pause that the leader has yet to detect", () => {
  const node = new TestLeader("n1,n2,n3");
  node.tick();
  const time = node.raft.core.clusterTime();
  node.raft.step({ type: "reachable", peer: "n2" }, node.now + 60_000);
  expect(node.raft.core.outbox).toMatchObject([{ type: "heartbeat", time }]);
});

test.each(["heartbeat", "voteResponse"])("a %s with an implausible time is refused", (type) => {
  const message = { type, term: 1, commit: 0, time: 2 ** 50 };
  expect(implausibleReason(deposed().core, message)).toMatch(/time/);
});
