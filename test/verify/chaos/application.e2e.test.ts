/** A short chaos run of the application workload alone, with compactions that reset its watches. */
import { Agent } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { clientOf } from "../../client/fixtures.ts";
import { Prng } from "../../support/prng.ts";
import { ApplicationWorkload } from "./application-workload.ts";
import { ChaosCluster } from "./chaos-cluster.ts";
import { waitForConvergence } from "./convergence.ts";
import { FaultContext } from "./fault-context.ts";
import { runFaultSchedule } from "./nemesis.ts";
import { networkNemeses } from "./network-nemeses.ts";
import { nodeNemeses } from "./node-nemeses.ts";
import { historyOf, positionAfter } from "./watch-checks.ts";
import { WatchClient } from "./watch-client.ts";
import { missingOperations } from "./workloads.ts";

const FAULTS = ["isolate one for long", "kill the leader", "pause one"];

test("an application sees only states that the cluster had", async () => {
  const seed = process.env["SEED"] ?? "application";
  const chaos = await ChaosCluster.open(3, { hasVolumes: false });
  onTestFinished(() => chaos.close());
  const { urls, nodes } = chaos;
  const agent = new Agent({ bodyTimeout: 0, pipelining: 0 });
  onTestFinished(() => agent.destroy());
  const context = { urls, agent, random: new Prng(`${seed}, workload`) };
  const everything = { prefix: "", withPrevious: false, isForgetful: false };
  const reference = new WatchClient(context, everything, 1);
  const workload = new ApplicationWorkload(context);

  const operator = clientOf({ endpoints: urls, timeoutMs: 2_000 });
  // The reference must be able to resume, so only what it has received is compacted.
  const inject = async () => {
    const last = reference.connections.at(-1);
    if (last !== undefined) await operator.compact(positionAfter(last)).catch(() => null);
  };
  const nemeses = [...networkNemeses, ...nodeNemeses(chaos.volumesMissing)]
    .filter(({ name }) => FAULTS.includes(name))
    .concat({ name: "compaction", track: "replay", missing: null, inject });
  const faults = new FaultContext({ nodes, replayers: [], random: new Prng(seed) });
  await runFaultSchedule(faults, nemeses, { seconds: 30, onFault: () => {} });

  for (const node of nodes) node.start();
  await chaos.cluster.ready();
  await workload.finish();
  await reference.finish((await waitForConvergence(nodes)).revision);
  expect(reference).toMatchObject({ problems: [], tooLate: 0 });
  expect(workload.problems(historyOf(reference.connections))).toEqual([]);
  expect(missingOperations(workload.operationCounts)).toEqual([]);
});
