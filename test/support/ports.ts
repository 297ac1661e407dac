/** Ports of loopback that nobody uses now, and that the system gives to nobody by itself. */
import { once } from "node:events";
import { createServer, type Server } from "node:net";

/**
 * Below the ports that outgoing connections get: while a node is down, its port must not be taken
 * by one of them.
 */
const FIRST = 12_000;
const COUNT = 5_000;
/** As many as vitest runs at once. */
const WORKERS = 4;
/** Files that are tested side by side have ports of their own. */
const OWN_FIRST = FIRST + (Number(process.env["VITEST_POOL_ID"] ?? 0) % WORKERS) * COUNT;
/** Ports are handed out in turn: one that is free may belong to a node that is down. */
let offset = Math.floor(Math.random() * COUNT);

/** `count` different ones. */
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
