/** Who speaks is who it says, or nobody listens. */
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

/** A node that knows one incarnation of n2, and peers that answer when the test says so. */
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

test("whom this node knows needs no proof", async () => {
  const { proofs, asked } = node();
  expect(proofs.has(sender("known"))).toBe(true);
  expect(await proofs.find(sender("known"))).toBe(true);
  expect(asked).toEqual([]);
});

test("another is asked for where the members are, and believed if one vouches for it", async () => {
  const { proofs, asked, unknown } = node();
  expect(proofs.has(sender("new"))).toBe(false);
  const found = proofs.find(sender("new"));
  expect(asked.map(({ peer, claim }) => [peer, claim.id, claim.incarnation])).toEqual([
    [n2, "n2", "new"],
    [n3, "n2", "new"],
  ]);
  // The other one may be gone.
  asked[0]?.answer(true);
  expect(await found).toBe(true);
  expect(proofs.has(sender("new"))).toBe(true);
  expect(unknown).toEqual([]);
});

test("whom nobody knows is told to the operator, and asked for anew the next time", async () => {
  const { proofs, asked, unknown } = node();
  const found = proofs.find(sender("made-up"));
  for (const { answer } of asked) answer(false);
  expect(await found).toBe(false);
  expect(unknown).toEqual(["made-up"]);
  expect(proofs.has(sender("made-up"))).toBe(false);
  expect(asked).toHaveLength(4);
});

test("many made-up names do not make as many questions", async () => {
  const { proofs, asked } = node();
  for (let i = 0; i < 1_000; i++) proofs.has(sender(`made-up-${i}`));
  expect(asked.length).toBeLessThan(100);
  expect(await proofs.find(sender("one more"))).toBe(false);
});
