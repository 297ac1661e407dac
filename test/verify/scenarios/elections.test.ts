/** MIT 6.5840, lab 3A: leader election. */
import { expect, test } from "vitest";
import { Cluster, ELECTION_TIMEOUT_MS } from "./harness.ts";

const TWO_ELECTIONS_MS = 2 * ELECTION_TIMEOUT_MS;
const SEEDS = ["a", "b", "c"];

test.each(SEEDS)("one leader is elected and keeps its term (InitialElection, seed %s)", (seed) => {
  const cluster = new Cluster({ seed, nodes: 3 });
  cluster.checkOneLeader();
  cluster.run(50);
  const term = cluster.checkTerms();
  expect(term).toBeGreaterThanOrEqual(1);
  cluster.run(TWO_ELECTIONS_MS);
  expect(cluster.checkTerms()).toBe(term);
  cluster.checkOneLeader();
});

test.each(SEEDS)("a new leader is elected only with a quorum (ReElection, seed %s)", (seed) => {
  const cluster = new Cluster({ seed, nodes: 3 });
  const first = cluster.checkOneLeader();

  cluster.disconnect(first);
  const second = cluster.checkOneLeader();
  const term = cluster.checkTerms();

  // The old leader must not disturb the new one.
  cluster.connect(first);
  expect(cluster.checkOneLeader()).toBe(second);
  expect(cluster.checkTerms()).toBe(term);

  // No node has a quorum, so even the disconnected leader must step down.
  const third = cluster.others(first, second);
  cluster.disconnect(second, ...third);
  cluster.run(TWO_ELECTIONS_MS);
  expect(cluster.leaders()).toEqual([]);

  cluster.connect(...third);
  const last = cluster.checkOneLeader();
  cluster.connect(second);
  expect(cluster.checkOneLeader()).toBe(last);
});

test.each(SEEDS)(
  "a leader is elected after each random disconnect (ManyElections, seed %s)",
  (seed) => {
    const cluster = new Cluster({ seed, nodes: 7 });
    cluster.checkOneLeader();
    for (let round = 1; round < 10; round++) {
      // The same node may be picked twice, as in the lab.
      const cut = [0, 1, 2].map(() => cluster.random.pick(cluster.nodes));
      cluster.disconnect(...cut);
      cluster.checkOneLeader();
      cluster.connect(...cut);
    }
    cluster.checkOneLeader();
  },
);
