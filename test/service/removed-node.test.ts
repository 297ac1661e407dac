/** Requests on a removed node fail promptly, with an accurate outcome. */
import { afterEach, expect, test, vi } from "vitest";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { acceptForward } from "../../src/service/leader/leader-rpc.ts";
import { ServiceError } from "../../src/net/request/errors.ts";
import type { NodeId } from "../../src/core/raft/types.ts";
import { failure, keyFor, Lab, type LabNode, putOf, within } from "./lab.ts";
import { eventually } from "../support/until.ts";

/** Longer than the test timeout, so only the removal can end a request. */
const LONG_TIMEOUT_MS = 3_600_000;

let lab: Lab;
afterEach(() => lab.close());

function leave({ node, service }: LabNode): void {
  node.retire();
  service.onRemoved();
}

async function outcomeOf(write: Promise<unknown>): Promise<unknown> {
  const error = await failure(write);
  if (!(error instanceof ServiceError)) throw error;
  return { code: error.code, outcome: error.outcome };
}

test("writes waiting for a leader, and later writes, fail as not applied", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const node = await lab.follower();
  for (const { id } of lab.nodes) lab.cut(id);
  await eventually(() => expect(node.service.leadership.leader).toBeNull());
  const waiting = outcomeOf(node.service.write(putOf("k", "v"), within(LONG_TIMEOUT_MS)));
  leave(node);
  const expected = { code: "MEMBER_REMOVED", outcome: "not_applied" };
  expect(await waiting).toEqual(expected);
  expect(await outcomeOf(node.service.write(putOf("k", "v"), within(LONG_TIMEOUT_MS)))).toEqual(
    expected,
  );
});

test("appended writes fail promptly with outcome unknown", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  await lab.leader();
  const node = await lab.follower();
  const isTaken = vi.spyOn(node.node, "whenApplied");
  lab.isLost = ({ type }) => type === "appended"; // Drops messages, so that nothing is committed.
  const taken = outcomeOf(node.service.write(putOf("k", "v"), within(LONG_TIMEOUT_MS)));
  await eventually(() => expect(isTaken).toHaveBeenCalled());
  leave(node);
  expect(await taken).toEqual({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
});

test("a lock waiter fails promptly with outcome unknown", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const leader = await lab.leader();
  const { locks } = leader.service;
  const request = { name: "l", ttlMs: LONG_TIMEOUT_MS, waitMs: 0 };
  await locks.acquire({ ...request, owner: "a" }, within());
  const node = await lab.follower();
  const wanted = { ...request, owner: "b", waitMs: LONG_TIMEOUT_MS };
  const waiting = outcomeOf(node.service.locks.acquire(wanted, within()));
  await eventually(async () => {
    expect(await locks.state("l", within())).toMatchObject({ waiting: 1 });
  });
  leave(node);
  // Its key stays in the queue, because a removed node cannot delete it.
  expect(await waiting).toEqual({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
});

test("the leader rejects writes forwarded by a non-member", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const leader = await lab.leader();
  const proposals = [encodeCommand(putOf("k", "v"))];
  const reply = await acceptForward(leader.node, { from: "n4" as NodeId, proposals });
  expect(reply).toMatchObject({ type: "refused", reason: "not_leader" });
  await leader.service.write(putOf("other", "v"), within(LONG_TIMEOUT_MS));
  expect(leader.store.get(keyFor("k"))).toBeNull();
});
