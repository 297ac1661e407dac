/** `quorate/testing`: a real cluster for the tests of an application, with any test runner. */
import { Cluster } from "./cluster.ts";
import { checkOptions, type ClusterOptions } from "./options.ts";

export type { ClusterOptions };

/** A running cluster. `await using` stops it at the end of its scope. */
export interface TestCluster extends AsyncDisposable {
  /** The client URLs of all nodes. They stay the same after a restart. */
  readonly endpoints: string[];
  /**
   * Waits for a leader, kills it with SIGKILL, and resolves when its process has ended. Rejects if
   * too few nodes are running to elect one.
   */
  killLeader(this: void): Promise<void>;
  /** Starts the stopped nodes with their data and ports, and resolves when all nodes are ready. */
  restart(this: void): Promise<void>;
  /** Ends all nodes, and deletes their data. It may be called more than once. */
  stop(this: void): Promise<void>;
}

/**
 * Starts nodes on free loopback ports, with their data in a temporary folder, and resolves when all
 * are ready. Rejects with TypeError for invalid options, and with the message of a node that fails.
 */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  const { nodes, flags } = checkOptions(options);
  const cluster = await Cluster.start(nodes, flags);
  return {
    endpoints: cluster.endpoints,
    killLeader: () => cluster.killLeader(),
    restart: () => cluster.restart(),
    stop: () => cluster.stop(),
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}
