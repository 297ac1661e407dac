/** A cluster on its own volumes for power cut tests. It also checks the nodes' logs for damage. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { ChaosNode } from "./chaos-node.ts";
import { Volume } from "./volume.ts";

/**
 * Low thresholds make snapshots, new segments and segment removal frequent. The audit needs the
 * whole history of a round, so nothing is compacted.
 */
const SETTINGS = {
  "snapshot-entries": 40,
  "snapshot-bytes": 1024 * 1024,
  "history-seconds": 0,
};
/**
 * A single node waits for an election at every start, so its elections are as short as possible.
 */
const SINGLE_NODE = { ...SETTINGS, "heartbeat-ms": 10, "election-ms": 50 };
/** Several nodes need longer timeouts, or a busy machine would cause constant elections. */
const MULTI_NODE = { ...SETTINGS, "heartbeat-ms": 25, "election-ms": 200 };
const READY_MS = 60_000;
/** Matches errors and signs of damage or data loss, none of which a power cut may cause. */
const DAMAGE_OR_ERROR = /^error|damage|set aside|this node is recovering/;
const TORN = /ended in an incomplete append/g;
const SNAPSHOT = /"snapshot \d+ saved/g;

export class PowerCluster {
  readonly nodes: ChaosNode[] = [];
  readonly #cluster: Cluster;

  private constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Starts `size` nodes on new volumes, and waits until they are ready. */
  static async open(size: number): Promise<PowerCluster> {
    const cluster = await Cluster.start({ size, stopped: true });
    const chaosCluster = new PowerCluster(cluster);
    const settings = size === 1 ? SINGLE_NODE : MULTI_NODE;
    try {
      for (const member of cluster.members) {
        const volume = await Volume.make(join(cluster.folder, "volumes", member.name));
        chaosCluster.nodes.push(new ChaosNode(member, volume, settings));
      }
      for (const node of chaosCluster.nodes) node.start();
      await chaosCluster.ready();
    } catch (error) {
      await chaosCluster.close();
      throw error;
    }
    return chaosCluster;
  }

  get urls(): readonly string[] {
    return this.nodes.map(({ url }) => url);
  }

  /** Cuts the power to these nodes simultaneously, and kills their processes. */
  async cutPower(nodes: readonly ChaosNode[]): Promise<void> {
    const pids = nodes.flatMap((node) => (node.isRunning ? [node.pid] : []));
    for (const node of nodes) node.expectDiskFailure();
    await Volume.cutPowerOf(volumesOf(nodes), pids);
    await Promise.all(nodes.map((node) => node.kill()));
  }

  /** Remounts the volumes of these nodes, and starts them. */
  async restorePower(nodes: readonly ChaosNode[]): Promise<void> {
    await Promise.all(volumesOf(nodes).map((volume) => volume.restorePower()));
    for (const node of nodes) node.start();
  }

  /** Waits until every node is ready. Rejects with the reason if one exits instead. */
  async ready(): Promise<void> {
    for (const node of this.nodes) {
      const isSettled = async () => !node.isRunning || (await node.member.isReady());
      await until(`${node.name} is ready`, isSettled, READY_MS);
      if (node.isRunning) continue;
      const { exit } = node.member.process;
      throw new Error(
        `${node.name} did not start: ${JSON.stringify(exit)} ${loggedProblems(node).join("; ")}`,
      );
    }
  }

  /** The errors and warnings that a power cut does not explain. */
  unexpectedMessages(): readonly string[] {
    return this.nodes.flatMap((node) => {
      const bad = [...loggedProblems(node), ...node.warnings].filter((what) =>
        DAMAGE_OR_ERROR.test(what),
      );
      return [...node.problems, ...bad.map((what) => `${node.name}: ${what}`)];
    });
  }

  /** Lists the files that were set aside as damaged. The volumes must be mounted. */
  damaged(): readonly string[] {
    return this.nodes.flatMap(({ name, dataDir }) =>
      readdirSync(dataDir).flatMap((file) =>
        DAMAGE_OR_ERROR.test(file) ? [`${name} has ${file}`] : [],
      ),
    );
  }

  /** Counts the torn appends that were found, and the snapshots that were written. */
  counts(): { readonly torn: number; readonly snapshots: number } {
    const text = this.nodes.map(({ log }) => log).join("\n");
    const count = (pattern: RegExp) => [...text.matchAll(pattern)].length;
    return { torn: count(TORN), snapshots: count(SNAPSHOT) };
  }

  /** Kills every process, unmounts every volume, and removes all data. */
  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    const removed = await Promise.allSettled(
      this.nodes.map(async ({ volume }) => volume?.remove()),
    );
    const reasons = removed.flatMap((each) => (each.status === "rejected" ? [each.reason] : []));
    if (reasons.length > 0) throw new AggregateError(reasons, `still in ${this.#cluster.folder}`);
    await this.#cluster[Symbol.asyncDispose]();
  }
}

/** The errors and warnings of the node's latest process. */
function loggedProblems({ member: { process } }: ChaosNode): readonly string[] {
  const errors = ["fatal", "error"].flatMap((level) => process.messages(level));
  return [...errors.map((line) => `error: ${line}`), ...process.messages("warn")];
}

function volumesOf(nodes: readonly ChaosNode[]): readonly Volume[] {
  return nodes.flatMap(({ volume }) => (volume === null ? [] : [volume]));
}
