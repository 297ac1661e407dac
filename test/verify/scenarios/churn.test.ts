/** MIT 6.5840, lab 3C: clients keep writing while nodes disconnect, crash and restart. */
import { expect, test } from "vitest";
import { Cluster, ELECTION_TIMEOUT_MS } from "./harness.ts";

const CLIENTS = 3;
const ROUNDS = 20;
const ROUND_MS = ELECTION_TIMEOUT_MS * 0.7;
const PAUSE_MAX_MS = 400;

/** Submits commands in a loop. Returns the acknowledged values, and a function that stops it. */
function startClient(cluster: Cluster, pauseMs: number) {
  const values: string[] = [];
  let isStopped = false;
  const act = (): void => {
    if (isStopped) return;
    const text = cluster.text();
    for (const node of cluster.nodes) {
      cluster.submitAndWait(node, text, ({ kind }) => {
        if (kind === "applied") values.push(text);
      });
    }
    cluster.events.after(cluster.random.between(pauseMs, PAUSE_MAX_MS), act);
  };
  act();
  return {
    values,
    end: () => {
      isStopped = true;
    },
  };
}

function injectFault(cluster: Cluster): void {
  const { random, nodes } = cluster;
  if (random.chance(20)) cluster.disconnect(random.pick(nodes));
  if (random.chance(50)) {
    const node = random.pick(nodes);
    if (cluster.isRunning(node)) cluster.connect(node);
    else cluster.restart(node);
  }
  if (random.chance(20)) cluster.crash(random.pick(nodes));
}

test.each([
  { name: "ReliableChurn", unreliable: false, seed: "a" },
  { name: "ReliableChurn", unreliable: false, seed: "b" },
  { name: "UnreliableChurn", unreliable: true, seed: "a" },
  { name: "UnreliableChurn", unreliable: true, seed: "b" },
])(
  "acknowledged writes survive constant crashes and disconnects ($name, seed $seed)",
  ({ unreliable, seed }) => {
    const cluster = new Cluster({ seed, nodes: 5, unreliable });
    cluster.checkOneLeader();
    const clients = Array.from({ length: CLIENTS }, (_, i) => startClient(cluster, 79 + i * 17));
    for (let round = 0; round < ROUNDS; round++) {
      injectFault(cluster);
      cluster.run(ROUND_MS);
    }
    cluster.run(ELECTION_TIMEOUT_MS);
    cluster.network.setReliable(true);
    for (const node of cluster.nodes) {
      if (cluster.isRunning(node)) cluster.connect(node);
      else cluster.restart(node);
    }
    for (const { end } of clients) end();
    cluster.run(ELECTION_TIMEOUT_MS);
    cluster.one(5);

    const appliedTexts = new Set(cluster.applied);
    const acknowledged = clients.flatMap(({ values }) => values);
    expect(acknowledged.length).toBeGreaterThan(20);
    expect(acknowledged.filter((text) => !appliedTexts.has(text))).toEqual([]);
  },
);
