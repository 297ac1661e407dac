/** Verification of a peer's identity. */
import { expect, test } from "vitest";
import { PeerVerifier } from "../../../src/service/peers/peer-verifier.ts";
import { UNGUARDED } from "../../../src/lib/guard.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { IdentityClaim } from "../../../src/net/peer/wire/call-schemas.ts";
import type { Sender } from "../../../src/net/peer/wire/identity.ts";

const [n2, n3] = ["n2" as NodeId, "n3" as NodeId] as const;

function sender(incarnation: string): Sender {
  return { from: n2, incarnation, since: 0, start: 1, epoch: 0, peerUrl: "http://n2.test" };
}

/** A node that knows one incarnation of n2. The test controls its peers' responses. */
function node() {
  const calls: { peer: NodeId; claim: IdentityClaim; respond: (isTrue: boolean) => void }[] = [];
  const unknown: string[] = [];
  const time = { ms: 0 };
  const proofs = new PeerVerifier({
    now: () => time.ms,
    patienceMs: 5_000,
    guard: UNGUARDED,
    knows: ({ incarnation }) => incarnation === "known",
    peers: () => [n2, n3],
    vouch: (peer, claim) => new Promise((resolve) => calls.push({ peer, claim, respond: resolve })),
    onUnknown: ({ incarnation }) => unknown.push(incarnation),
  });
  const fail = async (incarnation: string) => {
    const found = proofs.verify(sender(incarnation));
    for (const { respond } of calls) respond(false);
    expect(await found).toBe(false);
  };
  return { proofs, calls, unknown, time, fail };
}

test("a known incarnation is accepted without asking peers", async () => {
  const { proofs, calls } = node();
  expect(proofs.isVerified(sender("known"))).toBe(true);
  expect(await proofs.verify(sender("known"))).toBe(true);
  expect(calls).toEqual([]);
});

test("an unknown incarnation is accepted once any peer confirms it", async () => {
  const { proofs, calls, unknown } = node();
  expect(proofs.isVerified(sender("new"))).toBe(false);
  const found = proofs.verify(sender("new"));
  expect(calls.map(({ peer, claim }) => [peer, claim.id, claim.incarnation])).toEqual([
    [n2, "n2", "new"],
    [n3, "n2", "new"],
  ]);
  // The second peer never responds.
  calls[0]?.respond(true);
  expect(await found).toBe(true);
  expect(proofs.isVerified(sender("new"))).toBe(true);
  expect(unknown).toEqual([]);
});

test("an unconfirmed incarnation is checked again, and reported only if it stays so", async () => {
  const { calls, unknown, time, fail } = node();
  for (time.ms of [0, 4_999]) await fail("made-up");
  expect([calls.length, unknown]).toEqual([4, []]);
  time.ms = 5_000;
  await fail("slow");
  await fail("made-up");
  expect(unknown).toEqual(["made-up"]);
});

test("many unconfirmed incarnations are reported, although none is repeated", async () => {
  const { unknown, fail } = node();
  for (let i = 0; i < 20; i++) await fail(`made-up-${i}`);
  expect(unknown).toHaveLength(1);
});

test("a flood of forged incarnation ids causes a bounded number of calls to peers", async () => {
  const { proofs, calls } = node();
  for (let i = 0; i < 1_000; i++) proofs.isVerified(sender(`made-up-${i}`));
  expect(calls.length).toBeLessThan(100);
  expect(await proofs.verify(sender("one more"))).toBe(false);
});
