/** Compares the resources of each node after N and after 3 N operations of one kind. */
import { ok } from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createSecureContext } from "node:tls";
import { Agent } from "undici";
import type { QuorateClient } from "../../../../src/client/index.ts";
import { RpcClient } from "../../../etcd/api/rpc-client.ts";
import type { Certificates } from "../../../support/certificates.ts";
import { until } from "../../../support/until.ts";
import type { ChaosCluster } from "../chaos-cluster.ts";
import type { ChaosNode } from "../chaos-node.ts";
import { waitForConvergence } from "../convergence.ts";
import { useCertificates } from "./certificates.ts";
import { CHURN, type Target } from "./churn.ts";
import { type SoakOptions, stopCleanly, withSoakCluster } from "./soak-cluster.ts";

const CLIENTS = 32;
/**
 * The nodes collect garbage after this many operations. Resident memory keeps the peak of garbage,
 * which would otherwise be higher in the longer round.
 */
const BATCH = 250;
/** A busy machine must not cause an election, and the log in memory must stay below the noise. */
const SETTINGS = { "election-ms": 3_000, "snapshot-entries": 300 };
/** The growth that counts as noise. It does not depend on N, so a larger N finds smaller leaks. */
const NOISE = {
  // With leases, the heap grows by about 550 KiB in the second round, and much less afterwards.
  "heap KiB": 768,
  // Buffers are cut from blocks of 1 MiB, and one live entry keeps its whole block.
  "buffers KiB": 3 * 1024,
  "resident KiB": 16 * 1024,
  descriptors: 8,
};
/** A node frees some resources in the background, so growth must last this many seconds. */
const PATIENCE_SECONDS = 10;

type Usage = typeof NOISE;

/** Makes the node collect its garbage, and returns what remains. */
async function usageOf(node: ChaosNode): Promise<Usage> {
  const { heap, buffers } = await node.member.process.ask({ measure: true });
  const { rssMb, files } = node.resourceUsage();
  return {
    "heap KiB": Math.round(heap / 1024),
    "buffers KiB": Math.round(buffers / 1024),
    "resident KiB": Math.round(rssMb * 1024),
    descriptors: files,
  };
}

/** Waits until all leases have ended, and then drops the history. */
async function emptyStore({ nodes }: ChaosCluster, client: QuorateClient): Promise<void> {
  await until("all leases have ended", async () => (await client.leases.list().next()).done);
  await client.put("last", "v");
  await until("all keys have expired", async () => (await waitForConvergence(nodes)).keys === 1);
  await client.compact((await client.put("last", "v")).revision);
  await waitForConvergence(nodes);
}

/** Runs the operations numbered `from` to `to` on each of the targets. */
async function churn(kind: string, targets: readonly Target[], [from, to]: readonly number[]) {
  const ways = CHURN[kind];
  let next = from;
  const work = async () => {
    for (let at = next++; at < to; at = next++) {
      for (const [side, target] of targets.entries()) {
        await ways[at % ways.length](target, `${kind}-${side}-${at}`);
      }
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, work));
}

/** The leader and one follower, which forwards its writes. */
async function targetsOf({ cluster }: ChaosCluster, certificates: Certificates): Promise<Target[]> {
  const tls = {
    anonymous: createSecureContext(certificates.identity(null)),
    user: createSecureContext(certificates.identity("alice")),
    untrusting: createSecureContext(),
  };
  const members = [await cluster.leader(), (await cluster.followers())[0]];
  // With a limit that both rounds reach, the pool has the same size after each.
  const agent = new Agent({ connections: CLIENTS + 1 });
  return members.map(({ url }) => ({ url, tls, agent, rpc: new RpcClient(url) }));
}

function compare(before: readonly Usage[], after: readonly Usage[]) {
  return Object.entries(NOISE).map(([what, noise]) => {
    const pairs = before.map((usage, at) => [usage[what], after[at][what]]);
    const text = `${what}: ${pairs.map((pair) => pair.join(" → ")).join(", ")}`;
    return { text, hasGrown: pairs.some(([from, to]) => to - from > noise) };
  });
}

export function findLeaks(kind: keyof typeof CHURN, { count, log }: SoakOptions): Promise<void> {
  let certificates: Certificates;
  const prepare = async (soak: ChaosCluster) => {
    certificates = await useCertificates(soak);
    for (const node of soak.nodes) node.configure(SETTINGS);
  };
  return withSoakCluster({ prepare }, async (soak, client) => {
    const targets = await targetsOf(soak, certificates);
    const measure = () => sleep(1_000).then(() => Promise.all(soak.nodes.map(usageOf)));
    const runRound = async (from: number, to: number) => {
      for (let at = from; at < to; at += BATCH) {
        await churn(kind, targets, [at, Math.min(at + BATCH, to)]);
        await Promise.all(soak.nodes.map(usageOf));
      }
      await emptyStore(soak, client);
    };
    await runRound(0, count);
    const before = await measure();
    await runRound(count, 3 * count);
    let rows = compare(before, await measure());
    const grown = () => rows.filter(({ hasGrown }) => hasGrown).map(({ text }) => text);
    for (let left = PATIENCE_SECONDS; left > 0 && grown().length > 0; left--) {
      rows = compare(before, await measure());
    }
    for (const { text } of rows) log(text);
    ok(grown().length === 0, `grown from ${count} to ${3 * count} ${kind}: ${grown().join("; ")}`);
    for (const { rpc } of targets) rpc.close();
    await stopCleanly(soak);
  });
}
