/**
 * Claims ports for a node, also for the time in which it is stopped.
 *
 * Each node gets a block of ports. This process listens on the first port of the block, which keeps
 * the clusters of all other workers and processes away from it. The system ends that claim when the
 * process exits.
 */
import { createServer, type Server } from "node:net";

/** Below the ports of outgoing connections, and below the node ports of Kubernetes. */
export const CLUSTER_PORTS = { first: 26_000, end: 30_000 } as const;
export const HOST = "127.0.0.1";
const BLOCK_SIZE = 4;
const BLOCKS = (CLUSTER_PORTS.end - CLUSTER_PORTS.first) / BLOCK_SIZE;

export interface Ports {
  readonly client: number;
  readonly peer: number;
  readonly metrics: number;
  /** Closing this server releases the ports. */
  readonly claim: Server;
}

export async function claimPorts(): Promise<Ports> {
  // Tests may replace Math.random. A fixed start only makes the search longer.
  const start = Math.floor(Math.random() * BLOCKS);
  for (let step = 0; step < BLOCKS; step++) {
    const first = CLUSTER_PORTS.first + ((start + step) % BLOCKS) * BLOCK_SIZE;
    const claim = await tryListen(first);
    if (claim === null) continue;
    const ports = { client: first + 1, peer: first + 2, metrics: first + 3 };
    const probes = await Promise.all(Object.values(ports).map(tryListen));
    for (const probe of probes) probe?.close();
    if (!probes.includes(null)) return { ...ports, claim };
    claim.close();
  }
  const range = `${CLUSTER_PORTS.first} to ${CLUSTER_PORTS.end - 1}`;
  throw new Error(`cannot listen on ${BLOCK_SIZE} consecutive ports from ${range} of ${HOST}`);
}

/** Resolves to null if the port cannot be used. */
function tryListen(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.on("error", () => resolve(null));
    // The workers of node:cluster would otherwise share the port.
    server.listen({ host: HOST, port, exclusive: true }, () => resolve(server));
  });
}
