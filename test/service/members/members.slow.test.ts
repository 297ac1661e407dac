/** The outcome that a node reports for a membership change is accurate. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, test, vi } from "vitest";
import type { MemberChange } from "../../../src/core/raft/change.ts";
import { memberOf } from "../../../src/core/raft/membership.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { ServiceError } from "../../../src/net/request/errors.ts";
import { failure, Lab, type LabNode, type LabOptions, putOf, within } from "../lab.ts";
import { eventually } from "../../support/until.ts";

/** A timeout that no test should reach. */
const LONG_TIMEOUT_MS = 15_000;
const FIVE = ["n1", "n2", "n3", "n4", "n5"];

let lab: Lab;
afterEach(() => lab.close());

function requestChange(
  { service }: LabNode,
  ...changes: readonly MemberChange[]
): Promise<boolean> {
  return service.members.change(changes, within(LONG_TIMEOUT_MS));
}

function learner(name: string): MemberChange {
  const id = name as NodeId;
  return {
    type: "add",
    id,
    peerUrl: `http://${name}.test:5001`,
    incarnation: "",
    isJoining: false,
  };
}

function isMember({ node }: LabNode, name: string): boolean {
  return memberOf(node.currentMembers().configuration, name as NodeId) !== undefined;
}

async function outcomeOf(change: Promise<unknown>): Promise<unknown> {
  const error = await failure(change);
  if (!(error instanceof ServiceError)) throw error;
  return { code: error.code, outcome: error.outcome };
}

interface PendingChange {
  readonly requester: LabNode;
  readonly leader: LabNode;
  /** The result of the change on the requesting node. */
  readonly result: Promise<boolean>;
}

/** Starts a change that the leader appends but cannot replicate. The requester knows its index. */
async function startUnreplicated(...changes: readonly MemberChange[]): Promise<PendingChange> {
  const leader = await lab.leader();
  const requester = await lab.follower();
  lab.isLost = ({ from, type }) => from === leader.id && type === "append";
  const waits = vi.spyOn(requester.node, "whenReached");
  const { lastIndex } = leader.node.status();
  const result = requestChange(requester, ...changes);
  const knowsIndex = () => waits.mock.calls.some(([index]) => index > lastIndex);
  await eventually(() => expect(knowsIndex()).toBe(true));
  waits.mockRestore();
  return { requester, leader, result };
}

/** Partitions the leader and the requester. The other nodes then commit a different change. */
async function lost(options: LabOptions = {}): Promise<PendingChange> {
  lab = await Lab.start(FIVE, options);
  const all = await startUnreplicated(learner("n8"));
  lab.cut(all.leader.id);
  lab.cut(all.requester.id);
  const next = await lab.leader();
  await requestChange(next, learner("n9"));
  return all;
}

test("a change that is lost in a leader change is retried and applied", async () => {
  const { requester, result } = await lost();
  lab.heal();
  await result;
  expect([isMember(requester, "n8"), isMember(requester, "n9")]).toEqual([true, true]);
});

test("the outcome is unknown if a snapshot covers the change's index", async () => {
  const { requester, result } = await lost({ snapshotEntries: 20 });
  const outcome = outcomeOf(result);
  const next = await lab.leader();
  const before = next.node.status().lastIndex;
  for (let count = 0; count < 50; count++) {
    await next.service.write(putOf(`k${count}`, "v"), within(LONG_TIMEOUT_MS));
  }
  await eventually(() => expect(next.node.status().firstIndex).toBeGreaterThan(before));
  lab.heal();
  expect(await outcome).toEqual({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
  expect(isMember(requester, "n8")).toBe(false);
});

test("a change that is already in effect succeeds on every node without a log entry", async () => {
  lab = await Lab.start(["n1", "n2", "n3"], { snapshotEntries: 20 });
  const leader = await lab.leader();
  const move = { type: "move", id: "n1" as NodeId, peerUrl: "http://n1.test:5009" } as const;
  await requestChange(leader, move);
  const { configurationIndex } = leader.node.status();
  for (let count = 0; count < 50; count++) {
    await leader.service.write(putOf(`k${count}`, "v"), within(LONG_TIMEOUT_MS));
  }
  const isGone = () => leader.node.status().firstIndex > configurationIndex;
  await eventually(() => expect(isGone()).toBe(true));
  for (const node of lab.nodes) await requestChange(node, move);
  expect(leader.node.status().configurationIndex).toBe(configurationIndex);
});

test("a lagging node catches up on permissions before it requests a change", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const [leader, requester] = [await lab.leader(), await lab.follower()];
  lab.isLost = ({ to, type }) => to === requester.id && type === "append";
  const enable = { type: "enable", passwordHash: "x" } as const;
  await leader.service.write({ type: "auth", change: enable }, within(LONG_TIMEOUT_MS));
  const outcome = outcomeOf(requestChange(requester, learner("n8")));
  await sleep(50);
  lab.isLost = () => false;
  expect(await outcome).toEqual({ code: "AUTH_REQUIRED", outcome: "not_applied" });
  expect(isMember(leader, "n8")).toBe(false);
});

function leave({ node, service }: LabNode): void {
  node.retire();
  service.onRemoved();
}

test("a pending change has an unknown outcome when the requesting node is removed", async () => {
  lab = await Lab.start(FIVE);
  const { requester, result } = await startUnreplicated(learner("n8"));
  leave(requester);
  expect(await outcomeOf(result)).toEqual({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
});

test("a removed node reports an unknown outcome if its request had other changes too", async () => {
  lab = await Lab.start(FIVE);
  const requester = await lab.follower();
  const own = { type: "remove", id: requester.id } as const;
  const { result } = await startUnreplicated(learner("n8"), own);
  leave(requester);
  expect(await outcomeOf(result)).toEqual({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
});

test("a node's request to remove itself succeeds once the node is removed", async () => {
  lab = await Lab.start(FIVE);
  const requester = await lab.follower();
  const { result } = await startUnreplicated({ type: "remove", id: requester.id });
  leave(requester);
  await result;
});

test("a change known to be committed succeeds even if the requesting node is removed", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const leader = await lab.leader();
  const isLeaving = () => !isMember(leader, leader.id);
  // The leader has appended the final configuration, but never learns that it is committed.
  lab.isLost = ({ to, type }) => to === leader.id && type === "appended" && isLeaving();
  const result = requestChange(leader, { type: "remove", id: leader.id }, learner("n8"));
  await eventually(() => expect(isLeaving()).toBe(true));
  expect(leader.node.currentMembers().isCommitted).toBe(false);
  leave(leader);
  await result;
  lab.cut(leader.id);
  await lab.leader();
});

test("a queued write is not appended after the leader's own removal", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const leader = await lab.leader();
  lab.stopClock();
  const isLeaving = () => !isMember(leader, leader.id);
  lab.isLost = ({ to, type }) => to === leader.id && type === "appended" && isLeaving();
  // The write waits for the next batch until the final configuration is in the log.
  const submit = vi.spyOn(leader.node, "submit").mockImplementationOnce(() => {});
  const outcome = outcomeOf(leader.service.write(putOf("a", "1"), within(LONG_TIMEOUT_MS)));
  await eventually(() => expect(submit).toHaveBeenCalled());
  const [[commands, done]] = submit.mock.calls;
  const result = requestChange(leader, { type: "remove", id: leader.id });
  await eventually(() => expect(isLeaving()).toBe(true));
  done(await new Promise((resolve) => leader.node.submit(commands, resolve)));
  leave(leader);
  await result;
  expect(await outcome).toEqual({ code: "MEMBER_REMOVED", outcome: "not_applied" });
});

test("a follower that removes itself learns that the change is committed", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const requester = await lab.follower();
  const leader = await lab.leader();
  const result = requestChange(requester, { type: "remove", id: requester.id }, learner("n8"));
  // A node leaves only when its removal is committed.
  await eventually(() => {
    expect(isMember(leader, requester.id)).toBe(false);
    expect(leader.node.currentMembers().isCommitted).toBe(true);
  });
  leave(requester);
  await result;
});

test("a change waiting for a leader fails as not applied when the node is removed", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const requester = await lab.follower();
  for (const { id } of lab.nodes) lab.cut(id);
  await eventually(() => expect(requester.service.leadership.leader).toBeNull());
  // Longer than the test timeout, so only the removal can end the request.
  const waiting = outcomeOf(requester.service.members.change([learner("n8")], within(3_600_000)));
  leave(requester);
  expect(await waiting).toEqual({ code: "MEMBER_REMOVED", outcome: "not_applied" });
});
