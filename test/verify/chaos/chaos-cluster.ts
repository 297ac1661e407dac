/** The cluster of a chaos run: real processes, with peer proxies and a volume for each node. */
import { join } from "node:path";
import { Cluster, type ClusterOptions } from "../../support/cluster.ts";
import { ChaosNode } from "./chaos-node.ts";
import { Volume, volumesMissing } from "./volume.ts";

/** Low thresholds make snapshots, new segments and snapshot transfers frequent. */
const SETTINGS = { "snapshot-entries": 50, "snapshot-bytes": 1024 * 1024 };

export interface ChaosClusterOptions extends ClusterOptions {
  /** Whether the nodes get volumes of their own, if the machine allows it. Default: true. */
  readonly hasVolumes?: boolean;
  readonly prepare?: (stopped: ChaosCluster) => Promise<void> | void;
}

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

  /** Starts `size` nodes, and waits until they are ready. `prepare` runs before they start. */
  static async open(
    size: number,
    { prepare, hasVolumes = true, ...options }: ChaosClusterOptions = {},
  ): Promise<ChaosCluster> {
    const cluster = await Cluster.start({ size, partitionable: true, ...options, stopped: true });
    const scratch = join(cluster.folder, "volumes");
    const missing = hasVolumes ? await volumesMissing(scratch) : "this run uses no volumes";
    const nodes: ChaosNode[] = [];
    const chaosCluster = new ChaosCluster(cluster, nodes, missing);
    try {
      for (const member of cluster.members) {
        const volume = missing === null ? await Volume.make(join(scratch, member.name)) : null;
        nodes.push(new ChaosNode(member, volume, SETTINGS));
      }
      await prepare?.(chaosCluster);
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
