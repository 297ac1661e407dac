/** `quorate/testing`: a real cluster for the tests of an application, with any test runner. */
import { Cluster } from "./cluster.ts";
import { checkOptions, type ClusterOptions } from "./options.ts";

export type { ClusterOptions };

/** A running cluster. `await using` stops it at the end of its scope. */
export interface TestCluster extends AsyncDisposable {
  /** The client URLs of all nodes. They stay the same after a restart. */
  readonly endpoints: string[];
  /**
   * Waits for a leader, and resolves to its index in `endpoints`. Rejects if too few nodes are
   * running to elect one. A paused node does not count as running.
   */
  leader(this: void): Promise<number>;
  /** Waits for a leader as `leader` does, and kills it as `kill` does. */
  killLeader(this: void): Promise<void>;
  /** Kills the node at `endpoints[index]` with SIGKILL, and resolves when its process has ended. */
  kill(this: void, index: number): Promise<void>;
  /** Suspends a node with SIGSTOP. Its connections stay open, but it does not respond. */
  pause(this: void, index: number): Promise<void>;
  /** Lets a paused node continue. It does not wait until the node has caught up. */
  resume(this: void, index: number): Promise<void>;
  /**
   * Starts the killed nodes with their data and ports, resumes the paused nodes, and resolves when
   * all nodes are ready.
   */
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
    leader: () => cluster.leader(),
    killLeader: () => cluster.killLeader(),
    kill: (index) => cluster.kill(index),
    pause: (index) => cluster.pause(index),
    resume: (index) => cluster.resume(index),
    restart: () => cluster.restart(),
    stop: () => cluster.stop(),
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}
