/** Reading slow requests from many connections is spread over event-loop iterations. */
import { createServer, type IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import { expect, test } from "vitest";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import { limitReading } from "../../src/net/listener/pipelining.ts";
import { eventually } from "../support/until.ts";
import { connectionsOf } from "./site.ts";

const CONNECTIONS = 8;

/** Returns the number of requests read per event-loop iteration, if each takes `ms`. */
async function turnsFor(ms: number): Promise<number[]> {
  const turns = [0];
  const server = createServer((_request: IncomingMessage, response) => {
    if (turns.at(-1) === 0) setImmediate(() => turns.push(0));
    turns.push((turns.pop() ?? 0) + 1);
    const until = performance.now() + ms;
    while (performance.now() < until);
    response.end();
  });
  limitReading(server, new Scheduler(nodeClock));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  const sockets: Socket[] = [];
  for (let at = 0; at < CONNECTIONS; at++) sockets.push(connect(port, "127.0.0.1"));
  await eventually(async () => expect(await connectionsOf(server)).toBe(CONNECTIONS));
  for (const socket of sockets) socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  const answered = sockets.map((socket) => new Promise((resolve) => socket.once("data", resolve)));
  await Promise.all(answered);
  for (const socket of sockets) socket.destroy();
  server.close();
  return turns.filter((count) => count > 0);
}

test("after a slow read, other connections wait for later event-loop iterations", async () => {
  const turns = await turnsFor(25);
  expect(Math.max(...turns)).toBeLessThanOrEqual(2);
});
