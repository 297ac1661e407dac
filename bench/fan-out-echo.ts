/**
 * The fan-out ceiling: a bare node:http server that writes the same pre-encoded events to all
 * streams, as fast as the clients read them.
 */
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/** Roughly the number of events that a node sends in one batch under full load. */
const EVENTS = 32;

const event = (id: number) =>
  `id: ${id}\nevent: put\ndata: {"key":"bench/watched","value":"${"x".repeat(12)}",` +
  `"version":${id},"mod_revision":${id},"create_revision":${id}}\n\n`;
const bytes = Buffer.from(Array.from({ length: EVENTS }, (_, at) => event(100_000 + at)).join(""));

const streams = new Set<ServerResponse>();

/** Writes one batch to every stream that has no back pressure, and schedules the next round. */
function broadcast(): void {
  for (const response of streams) {
    if (!response.writableNeedDrain) response.write(bytes);
  }
  setImmediate(broadcast);
}

const server = createServer((_request, response) => {
  response.writeHead(200, { "content-type": "text/event-stream" });
  response.write("retry: 1000\n\n");
  streams.add(response);
  response.on("close", () => streams.delete(response));
  if (streams.size === 1) broadcast();
});
server.listen(0, "127.0.0.1", () => {
  const { port } = server.address() as AddressInfo;
  process.stdout.write(`http://127.0.0.1:${port}\n`);
});
process.on("SIGTERM", () => process.exit(0));
