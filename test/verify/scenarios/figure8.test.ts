/** The exact schedule of Figure 8 in the Raft paper, which random crashes rarely produce. */
import { expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { coreOf, type SimNode } from "../sim/sim-node.ts";
import { Cluster, ELECTION_TIMEOUT_MS } from "./harness.ts";

/** Partitions these nodes from the rest, and runs until one of them is elected. */
function electAmong(cluster: Cluster, group: readonly SimNode[]): SimNode {
  cluster.partition(group);
  const leader = () => cluster.leaders().find((node) => group.includes(node));
  cluster.until(() => leader() !== undefined, 10 * ELECTION_TIMEOUT_MS);
  return must(leader(), "a leader");
}

/** The leader's match index for `peer`. */
function matched(leader: SimNode, peer: NodeId): number {
  const { role } = coreOf(leader);
  return role.kind === "leader" ? (role.progress.get(peer)?.matchIndex ?? 0) : 0;
}

test("an entry of an older term is not committed by counting replicas (Figure8Exact)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 5, appendEntriesMax: 1 });
  cluster.one(5);
  // (a) The first leader replicates an entry to one follower.
  const first = cluster.checkOneLeader();
  const [second, ...rest] = cluster.others(first) as [SimNode, SimNode, SimNode, SimNode];
  cluster.partition([first, second]);
  const text = cluster.text();
  cluster.submit(first, text);
  const { lastIndex } = coreOf(first).log;
  expect(cluster.until(() => coreOf(second).log.lastIndex === lastIndex, 100)).toBe(true);

  // (b) The others elect a rival, whose own entry at that index is not replicated.
  cluster.crash(first);
  const rival = electAmong(cluster, rest);
  cluster.partition();
  cluster.run(ELECTION_TIMEOUT_MS);
  expect(coreOf(rival).log.lastIndex).toBe(lastIndex);

  // (c) The first or second node is elected, and replicates the old entry to a majority.
  const others = rest.filter((node) => node !== rival) as [SimNode, SimNode];
  const [third] = others;
  cluster.restart(first);
  const again = electAmong(cluster, [first, second, third]);
  expect([first, second]).toContain(again);
  expect(cluster.until(() => matched(again, third.id) === lastIndex, ELECTION_TIMEOUT_MS)).toBe(
    true,
  );
  cluster.partition();
  cluster.run(ELECTION_TIMEOUT_MS);

  // (d) The rival can still win and overwrite the entry, so it must not count as committed.
  expect(electAmong(cluster, [rival, ...others])).toBe(rival);
  cluster.run(ELECTION_TIMEOUT_MS);
  cluster.partition(cluster.nodes);
  cluster.one(5);
  expect(cluster.applied).not.toContain(text);
});
