/** Verification of a peer's identity. */
import { expect, test } from "vitest";
import { Proofs } from "../../src/cluster/proofs.ts";
import { UNGUARDED } from "../../src/lib/guard.ts";
import type { NodeId } from "../../src/raft/types.ts";
import type { Claim } from "../../src/transport/call-schemas.ts";
import type { Sender } from "../../src/transport/identity.ts";

const [n2, n3] = ["n2" as NodeId, "n3" as NodeId] as const;

function sender(incarnation: string): Sender {
  return { from: n2, incarnation, since: 0, start: 1, epoch: 0, peerUrl: "http://n2.test" };
}

/** A node that knows one incarnation of n2. The test controls its peers' responses. */
function node() {
  const asked: { peer: NodeId; claim: Claim; answer: (isTrue: boolean) => void }[] = [];
  const unknown: string[] = [];
  const proofs = new Proofs({
    guard: UNGUARDED,
    knows: ({ incarnation }) => incarnation === "known",
    peers: () => [n2, n3],
    vouch: (peer, claim) => new Promise((resolve) => asked.push({ peer, claim, answer: resolve })),
    onUnknown: ({ incarnation }) => unknown.push(incarnation),
  });
  return { proofs, asked, unknown };
}

test("a known incarnation is accepted without asking peers", async () => {
  const { proofs, asked } = node();
  expect(proofs.has(sender("known"))).toBe(true);
  expect(await proofs.find(sender("known"))).toBe(true);
  expect(asked).toEqual([]);
});

test("an unknown incarnation is accepted once any peer confirms it", async () => {
  const { proofs, asked, unknown } = node();
  expect(proofs.has(sender("new"))).toBe(false);
  const found = proofs.find(sender("new"));
  expect(asked.map(({ peer, claim }) => [peer, claim.id, claim.incarnation])).toEqual([
    [n2, "n2", "new"],
    [n3, "n2", "new"],
  ]);
  // The second peer never responds.
  asked[0]?.answer(true);
  expect(await found).toBe(true);
  expect(proofs.has(sender("new"))).toBe(true);
  expect(unknown).toEqual([]);
});

test("an unconfirmed incarnation is reported, and checked again on the next request", async () => {
  const { proofs, asked, unknown } = node();
  const found = proofs.find(sender("made-up"));
  for (const { answer } of asked) answer(false);
  expect(await found).toBe(false);
  expect(unknown).toEqual(["made-up"]);
  expect(proofs.has(sender("made-up"))).toBe(false);
  expect(asked).toHaveLength(4);
});

test("a flood of forged incarnations causes a bounded number of calls", async () => {
  const { proofs, asked } = node();
  for (let i = 0; i < 1_000; i++) proofs.has(sender(`made-up-${i}`));
  expect(asked.length).toBeLessThan(100);
  expect(await proofs.find(sender("one more"))).toBe(false);
});
