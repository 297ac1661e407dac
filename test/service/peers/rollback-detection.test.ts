/** How the only voter detects a rollback of its data directory from a peer's request. */
import { expect, test } from "vitest";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { asIndex, type NodeId } from "../../../src/core/raft/types.ts";
import { clusterMismatchMessage } from "../../../src/service/peers/cluster-mismatch.ts";
import { provesRollback } from "../../../src/service/peers/rollback-detection.ts";
import {
  checkAddress,
  type Identity,
  identityHeaders,
  type KnownPeer,
  knownPeerHeaders,
} from "../../../src/net/peer/wire/identity.ts";
import { identityOf } from "../../net/peer/peers.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"] as [NodeId, NodeId, NodeId];
const startIn = (segment: number) => segment * 2 ** 20 + 7;
const founder = { ...identityOf(n1), start: startIn(3) };
const CONFIGURED_AT = 10;

interface Case {
  readonly epoch: number;
  readonly known?: Partial<KnownPeer> | null;
  readonly self?: Partial<Identity>;
  readonly voters?: readonly NodeId[];
}

/** Whether a request from n2, with real headers, makes n1 detect a rollback. */
function detectsRollback({ epoch, known = {}, self = {}, voters = [n1] }: Case): boolean {
  const caller = { ...identityOf(n2), epoch };
  const saved = known && { incarnation: founder.incarnation, start: startIn(2), ...known };
  const headers = { ...identityHeaders(caller, n1, null), ...knownPeerHeaders(caller, saved) };
  const sender = checkAddress(founder, headers);
  if ("code" in sender) throw new Error(sender.text);
  const configuration = configurationOf({ voters });
  const current = { configuration, changedAt: asIndex(CONFIGURED_AT), isCommitted: true };
  return provesRollback(sender, { ...founder, ...self }, current);
}

test("a peer that joined later or saw a later restart reveals a data directory rollback", () => {
  expect(detectsRollback({ epoch: CONFIGURED_AT + 1 })).toBe(true);
  expect(detectsRollback({ epoch: 4, known: { start: startIn(5) } })).toBe(true);
});

test.each<[string, Case]>([
  ["a removed member or a learner", { epoch: 4 }],
  ["a caller that guesses the incarnation", { epoch: 99, known: { incarnation: "guess" } }],
  ["a caller that does not send this node's incarnation", { epoch: 99, known: null }],
  ["a new member, if this node is one of three voters", { epoch: 99, voters: [n1, n2, n3] }],
  ["a member, while this node recovers", { epoch: 99, self: { since: null } }],
  [
    "a member, while this node replays entries from before it joined",
    { epoch: 99, self: { epoch: 50 } },
  ],
])("no data directory rollback is inferred from a request by %s", (_, each) => {
  expect(detectsRollback(each)).toBe(false);
});

test("when two clusters meet, only the one without a quorum is advised to join the other", () => {
  const messageOf = (leader: NodeId | null, voters: readonly NodeId[]) =>
    clusterMismatchMessage(
      { own: "c1", foreign: "c2" },
      { id: n1, leader, configuration: configurationOf({ voters }) },
    );
  const healthy = messageOf(n2, [n1, n2, n3]);
  expect(healthy).toMatch(/c2.*c1.*different backup.*keep its data/);
  expect(healthy).not.toMatch(/--join|remove/);
  for (const line of [messageOf(null, [n1, n2, n3]), messageOf(n1, [n1])]) {
    expect(line).toMatch(/different backup.*Only if.*move its data directory aside.*--join/);
  }
});
