/** Faults in which clients flood a node and read nothing, while others must still be served. */
import { connect, type Socket } from "node:net";
import type { FaultContext } from "./fault-context.ts";
import type { Nemesis } from "./nemesis.ts";

/** Few enough to stay within the run's limit on open files. */
const CONNECTIONS = 40;
const MIB = 1024 * 1024;

export const floodNemeses: readonly Nemesis[] = [
  // More pipelined requests than Node.js parses from one read, queued behind long polls.
  flood("requests that nobody waits for", () => {
    const polls = get("/v1/kv/flood?since=999999999999&timeout=30s").repeat(8);
    return polls + get("/livez").repeat(5_000);
  }),
  flood("half bodies", () => {
    const head = `PUT /v1/kv/flood HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${2 * MIB}`;
    return `${head}\r\ncontent-type: application/json\r\n\r\n${" ".repeat(MIB)}`;
  }),
  flood("watches that do not read", (at) => get(`/v1/watch?prefix=&prev=${at % 2 === 0}`)),
];

function get(path: string): string {
  return `GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`;
}

/** Opens many connections to one node, which send `text` and read nothing. */
function flood(name: string, text: (at: number) => string): Nemesis {
  const inject = async (context: FaultContext): Promise<void> => {
    const leader = await context.leader();
    const node = leader === null ? context.random.pick(context.nodes) : context.node(leader);
    const sockets = Array.from({ length: CONNECTIONS }, (_, at) =>
      sendWithoutReading(node.url, text(at)),
    );
    await context.hold(1_000, 3_000);
    for (const socket of sockets) socket.destroy();
  };
  return { name, track: "network", missing: null, inject };
}

function sendWithoutReading(url: string, text: string): Socket {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  // The node may be down, or may close an abusive connection.
  socket.on("error", () => {});
  socket.pause();
  socket.write(text);
  return socket;
}
