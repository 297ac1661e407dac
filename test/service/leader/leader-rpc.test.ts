/** How a node handles forwarded writes and reads. It never forwards them again. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { MalformedError } from "../../../src/lib/bytes.ts";
import { acceptForward, acceptRead } from "../../../src/service/leader/leader-rpc.ts";
import { failure, keyFor, Lab, type LabNode, putOf, within } from "../lab.ts";
import { eventually } from "../../support/until.ts";

let lab: Lab;
let leader: LabNode;
let follower: LabNode;

beforeEach(async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  leader = await lab.leader();
  follower = await lab.follower();
});

afterEach(async () => {
  await lab.close();
});

function proposal(value: string): Uint8Array {
  return encodeCommand(putOf("k", value));
}

/** Proposals as forwarded by the follower. */
function forwarded(...proposals: Uint8Array[]) {
  return { from: follower.id, proposals };
}

test("the leader appends a batch of proposals at consecutive indexes", async () => {
  const { lastIndex, term } = leader.node.status();
  const reply = await acceptForward(leader.node, forwarded(proposal("1"), proposal("2")));
  const positions = [1, 2].map((offset) => ({ index: lastIndex + offset, term }));
  expect(reply).toEqual({ type: "taken", term, positions });
  await eventually(() => expect(leader.store.get(keyFor("k"))?.version).toBe(2));
});

test("a follower rejects a forwarded request, and names the leader", async () => {
  lab.calls.length = 0;
  const { term } = follower.node.status();
  const refused = { type: "refused", reason: "not_leader", leader: leader.id, term };
  expect(await acceptForward(follower.node, forwarded(proposal("1")))).toEqual(refused);
  expect(
    await acceptRead(follower.node, leader.id, leader.node.forwardedReads.request(false)),
  ).toEqual(refused);
  expect(lab.calls.filter(({ type }) => type === "forward")).toEqual([]);
  expect(leader.store.get(keyFor("k"))).toBeNull();
});

test("a command that this version cannot apply is never appended", async () => {
  const { lastIndex } = leader.node.status();
  for (const bytes of [Uint8Array.of(), Uint8Array.of(1, 99), Uint8Array.of(2, 1)]) {
    const error = await failure(acceptForward(leader.node, forwarded(proposal("1"), bytes)));
    expect(error).toBeInstanceOf(MalformedError);
  }
  expect(leader.node.status().lastIndex).toBe(lastIndex);
});

test("the read index is the leader's commit index", async () => {
  const write = await leader.service.write(putOf("k", "v"), within());
  expect(write.ok).toBe(true);
  const { term, committed } = leader.node.status();
  const confirmed = { type: "confirmed", term, index: committed, byLease: false };
  for (const request of [{ mayLease: false }, follower.node.forwardedReads.request(false)])
    expect(await acceptRead(leader.node, follower.id, request)).toEqual(confirmed);
});
