/** Allocates free loopback ports outside the ephemeral range. */
import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { CLUSTER_PORTS } from "../../src/testing/ports.ts";
import { FAST_WORKERS } from "./workers.ts";

/** Below the ephemeral range, so that no outgoing connection takes the port of a stopped node. */
const FIRST = 12_000;
/** `startCluster` cannot know which ports belong to the stopped nodes of other harnesses. */
const END = CLUSTER_PORTS.first;
/** Each worker has its own range of ports. Range 0 is for programs that run outside Vitest. */
const RANGES = FAST_WORKERS + 1;
const COUNT = Math.floor((END - FIRST) / RANGES);
const OWN_FIRST = FIRST + (Number(process.env["VITEST_POOL_ID"] ?? 0) % RANGES) * COUNT;
/** Ports are allocated round-robin, because a free port may belong to a stopped node. */
let offset = Math.floor(Math.random() * COUNT);

/** Returns `count` distinct free ports. */
export async function freePorts(count: number): Promise<number[]> {
  const servers = new Map<number, Server>();
  while (servers.size < count) {
    offset = (offset + 1) % COUNT;
    const port = OWN_FIRST + offset;
    const server = createServer();
    server.listen(port, "127.0.0.1");
    const isFree = await once(server, "listening").then(
      () => true,
      () => false,
    );
    if (isFree) servers.set(port, server);
  }
  const all = [...servers.values()];
  await Promise.all(all.map((server) => new Promise((done) => server.close(done))));
  return [...servers.keys()];
}
