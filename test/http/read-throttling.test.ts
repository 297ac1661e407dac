/** How the requests of many connections share the iterations of a saturated event loop. */
import { createServer } from "node:http";
import { connect, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { isRenewal } from "../../src/http/renewals.ts";
import { PIPELINE_LIMITS } from "../../src/http/limits.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import { limitPipelines } from "../../src/net/listener/pipelining.ts";
import { limitReading } from "../../src/net/listener/read-limit.ts";
import { eventually } from "../support/until.ts";
import { connectionsOf } from "./site.ts";

const READ = "GET /v1/kv/key";
const RENEWAL = "PUT /v1/locks/job";

/** A server on which each request takes `takesMs` of a simulated clock. */
async function startServer({ connections, takesMs }) {
  let ms = 0;
  let iteration = 0;
  const served = [];
  const server = createServer(({ method, url, socket }, response) => {
    ms += takesMs;
    served.push({ line: `${method} ${url}`, port: socket.remotePort, iteration });
    response.end();
  });
  const scheduler = new Scheduler({ now: () => ms, defer: setImmediate });
  limitPipelines(server, { ...PIPELINE_LIMITS, isRenewal }, scheduler);
  limitReading(server, scheduler, isRenewal);
  const count = () => {
    iteration += 1;
    if (server.listening) setImmediate(count);
  };
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  count();
  const { port } = server.address();
  const sockets = Array.from({ length: connections }, () => connect(port, "127.0.0.1"));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  await eventually(async () => expect(await connectionsOf(server)).toBe(connections));
  return { sockets, served };
}

function send(socket: Socket, line: string) {
  socket.write(`${line} HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n`);
  return new Promise((resolve) => socket.once("data", resolve));
}

function mostInOneIteration(served) {
  const groups = Map.groupBy(served, ({ iteration }) => iteration);
  return Math.max(...[...groups.values()].map(({ length }) => length));
}

test("after a slow request, other connections wait for later event-loop iterations", async () => {
  const { sockets, served } = await startServer({ connections: 8, takesMs: 25 });
  await Promise.all(sockets.map((socket) => send(socket, READ)));
  expect(mostInOneIteration(served)).toBeLessThanOrEqual(3);
});

test("connections that always have a request get equal shares", async () => {
  const { sockets, served } = await startServer({ connections: 40, takesMs: 5 });
  await Promise.all(
    sockets.map(async (socket) => {
      while (served.length < 800) await send(socket, READ);
    }),
  );
  const counts = [...Map.groupBy(served, ({ port }) => port).values()].map(({ length }) => length);
  expect(Math.min(...counts)).toBeGreaterThan(Math.max(...counts) / 2);
});

test.each([
  ["POST /v1/locks/job", RENEWAL],
  [RENEWAL, RENEWAL],
  ["POST /v1/leases", "PUT /v1/leases/7"],
])("on a connection that has sent %s, %s overtakes other requests", async (first, renewal) => {
  const { sockets, served } = await startServer({ connections: 100, takesMs: 5 });
  const holder = sockets.pop();
  await send(holder, first);
  served.length = 0;
  await Promise.all([...sockets.map((socket) => send(socket, READ)), send(holder, renewal)]);
  expect(served.findIndex(({ line }) => line === renewal)).toBeLessThan(10);
});

test("a flood of renewals neither blocks the event loop nor starves other requests", async () => {
  const { sockets, served } = await startServer({ connections: 100, takesMs: 5 });
  const reader = sockets.pop();
  let isRead = false;
  const flood = sockets.map(async (socket) => {
    while (!isRead) await send(socket, RENEWAL);
  });
  await eventually(() => expect(served.length).toBeGreaterThan(2 * sockets.length));
  const sentAt = served.length;
  await send(reader, READ);
  isRead = true;
  await Promise.all(flood);
  expect(served.findIndex(({ line }) => line === READ) - sentAt).toBeLessThan(2 * sockets.length);
  expect(mostInOneIteration(served)).toBeLessThan(10);
});

test("a renewal gives the next request on its connection no further time", async () => {
  const { sockets, served } = await startServer({ connections: 100, takesMs: 5 });
  await Promise.all(sockets.map((socket) => send(socket, RENEWAL)));
  served.length = 0;
  await Promise.all(sockets.map((socket) => send(socket, READ)));
  expect(mostInOneIteration(served)).toBeLessThanOrEqual(6);
});
