/** Kills, pauses and disconnects containers under load, and checks the recorded history. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { Prng } from "../support/prng.ts";
import { waitForConvergence } from "../verify/chaos/convergence.ts";
import { runCheckers } from "../verify/chaos/checkers.ts";
import { Load } from "../verify/chaos/load.ts";
import { CpuShare } from "../verify/chaos/cpu-share.ts";
import { Workloads } from "../verify/chaos/workloads.ts";
import { until } from "../support/until.ts";
import type { DockerCluster, DockerNode } from "./docker-cluster.ts";

const SECONDS = 40;
const CLIENTS = 16;
const RATE = 800;
/** The minimum number of successful operations with a full CPU. It is scaled by the CPU share. */
const OPERATIONS_MIN = 2_000;

/** Returns false for a failed freeze, which can be retried. Rethrows any other error. */
function isNotFrozen(error: unknown): false {
  if (String(error).includes("unable to freeze")) return false;
  throw error;
}

type Fault = (cluster: DockerCluster, node: DockerNode) => Promise<void>;

/** The faults of a container. Each restores the container before it returns. */
const faults: Readonly<Record<string, Fault>> = {
  kill: async (_cluster, node) => {
    await node.kill();
    await sleep(500);
    await node.start();
  },
  pause: async (_cluster, { container }) => {
    // With cgroup v1, freezing a busy process sometimes fails.
    const isPaused = () => container.pause().then(() => true, isNotFrozen);
    await until("the container is paused", isPaused);
    await sleep(1_500);
    await container.unpause();
  },
  unplug: async (cluster, node) => {
    await cluster.unplug(node);
    await sleep(2_000);
    await cluster.plug(node);
  },
};

/** Injects faults under load, and fails if any checker rejects the history. */
export async function runChaos(cluster: DockerCluster): Promise<void> {
  const random = new Prng("containers");
  const urls = cluster.nodes.map(({ url }) => url);
  const load = new Load({ urls, clients: CLIENTS, rate: RATE, random });
  const workloads = new Workloads({ urls, random });
  const share = new CpuShare();
  const end = performance.now() + SECONDS * 1_000;
  for (let round = 0; performance.now() < end; round++) {
    const [, inject] = Object.entries(faults)[round % 3] ?? [];
    // Target the leader in every other round, because losing a follower has little effect.
    const node = round % 2 === 0 ? await cluster.leader() : random.pick(cluster.nodes);
    await inject?.(cluster, node);
    await sleep(1_000);
  }
  await cluster.healthy();
  await load.stop();
  await workloads.finish();
  const serves = async () => (await load.readAll()).length === 0;
  await until("every key can be read", serves);
  await load.close();
  const { revision } = await waitForConvergence(cluster.nodes);
  await workloads.finishWatches(revision);
  const { operations, tally, acknowledged } = load.recorder;
  const context = { onDisk: null, acknowledged, seconds: SECONDS, share: share.now };
  expect(workloads.problems(context)).toEqual([]);
  const verdicts = runCheckers(operations, operations);
  expect(new Set(Object.values(verdicts)), JSON.stringify(verdicts)).toEqual(new Set(["ok"]));
  expect(tally.ok).toBeGreaterThan(OPERATIONS_MIN * context.share);
}
