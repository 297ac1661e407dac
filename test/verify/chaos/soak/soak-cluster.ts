/** The cluster of one part of a soak run, whose clocks can be set. */
import { deepStrictEqual } from "node:assert";
import { QuorateClient } from "../../../../src/client/index.ts";
import { ChaosCluster, type ChaosClusterOptions } from "../chaos-cluster.ts";
import type { ChaosNode } from "../chaos-node.ts";
import { saveArtifacts } from "../checkers.ts";

export const DAY_MS = 86_400_000;
export const YEAR_MS = 365 * DAY_MS;

export interface SoakOptions {
  /** N: resources are compared after N and 3 N operations. */
  readonly count: number;
  /** The number of old backups in the location. */
  readonly backups: number;
  /** The duration of the faults at each boundary. */
  readonly seconds: number;
  readonly seed: string;
  readonly log: (line: string) => void;
}

/** Runs `work` on three nodes. If it fails, the error names a folder with their logs. */
export async function withSoakCluster(
  options: ChaosClusterOptions,
  work: (soak: ChaosCluster, client: QuorateClient) => Promise<void>,
): Promise<void> {
  const imports = ["test/verify/chaos/soak/preload.ts"];
  const defaults = { imports, hasVolumes: false, partitionable: false };
  const soak = await ChaosCluster.open(3, { ...defaults, ...options });
  const client = new QuorateClient({ endpoints: soak.urls, timeoutMs: 60_000 });
  try {
    await work(soak, client);
  } catch (cause) {
    const folder = saveArtifacts([], soak.nodes, { seed: "soak", timeline: [] });
    throw new Error(`${(cause as Error).message}\nthe logs are in ${folder}`, { cause });
  } finally {
    await client.close();
    await soak.close();
  }
}

/** Stops all nodes. Rejects if one has crashed, or has logged an error. */
export async function stopCleanly({ nodes }: ChaosCluster): Promise<void> {
  await Promise.all(nodes.map((node) => node.stop()));
  const problems = nodes.flatMap((node) => node.problems);
  deepStrictEqual(problems, []);
}

/** Sets a node's wall clock relative to the real one. The setting outlasts restarts. */
export async function setClock({ member }: ChaosNode, aheadMs: number): Promise<void> {
  member.env["SOAK_CLOCK_AHEAD_MS"] = String(aheadMs);
  if (member.isRunning) await member.process.ask({ aheadMs });
}
