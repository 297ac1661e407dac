/** The cluster of a chaos run: real processes, with peer proxies and a volume for each node. */
import { join } from "node:path";
import { Cluster } from "../../support/cluster.ts";
import { ChaosNode } from "./chaos-node.ts";
import { Volume, volumesMissing } from "./volume.ts";

/** Low thresholds make snapshots, new segments and snapshot transfers frequent. */
const SETTINGS = { "snapshot-entries": 50, "snapshot-bytes": 1024 * 1024 };

export class ChaosCluster {
  readonly cluster: Cluster;
  readonly nodes: readonly ChaosNode[];
  /** Why the nodes have no volumes of their own, or null if they do. */
  readonly volumesMissing: string | null;

  private constructor(cluster: Cluster, nodes: readonly ChaosNode[], missing: string | null) {
    this.cluster = cluster;
    this.nodes = nodes;
    this.volumesMissing = missing;
  }

  /** Starts `size` nodes, and waits until they are ready. */
  static async open(size: number): Promise<ChaosCluster> {
    const cluster = await Cluster.start({ size, partitionable: true, stopped: true });
    const scratch = join(cluster.folder, "volumes");
    const missing = await volumesMissing(scratch);
    const nodes: ChaosNode[] = [];
    const chaosCluster = new ChaosCluster(cluster, nodes, missing);
    try {
      for (const member of cluster.members) {
        const volume = missing === null ? await Volume.make(join(scratch, member.name)) : null;
        nodes.push(new ChaosNode(member, volume, SETTINGS));
      }
      for (const node of nodes) node.start();
      await cluster.ready();
    } catch (error) {
      await chaosCluster.close();
      throw error;
    }
    return chaosCluster;
  }

  get urls(): readonly string[] {
    return this.nodes.map(({ url }) => url);
  }

  /** Kills every process, and removes all data. */
  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    for (const { volume } of this.nodes) await volume?.remove();
    await this.cluster[Symbol.asyncDispose]();
  }
}
