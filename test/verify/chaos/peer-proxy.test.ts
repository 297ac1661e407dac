/** The peer proxy injects exactly the network faults that a nemesis requests. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { afterEach, beforeEach, expect, test } from "vitest";
import { PeerProxy } from "../../support/peer-proxy.ts";
import { until } from "../../support/until.ts";

const GREETING = "POST / HTTP/1.1\r\nquorate-from: n1\r\n\r\n";

let server: Server;
let proxy: PeerProxy;
let client: Socket;
/** The data that the server and the client received through the proxy. */
let serverReceived: string;
let clientReceived: string;

beforeEach(async () => {
  serverReceived = "";
  clientReceived = "";
  server = createServer((socket) => {
    socket.on("error", () => socket.destroy());
    socket.on("data", (chunk: Buffer) => {
      serverReceived += chunk.toString();
      socket.write(`<${chunk.length}>`);
    });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  proxy = new PeerProxy((server.address() as AddressInfo).port);
  client = connect(await proxy.listen(), "127.0.0.1");
  client.on("error", () => client.destroy());
  client.on("data", (chunk: Buffer) => {
    clientReceived += chunk.toString();
  });
  client.write(GREETING);
  await until("the client receives a reply", () => clientReceived !== "");
  serverReceived = "";
  clientReceived = "";
});

afterEach(() => {
  client.destroy();
  proxy.close();
  server.close();
});

/** Resolves on any close. `once` would reject on a connection reset. */
function isClosed(socket: Socket): Promise<void> {
  return new Promise((resolve) => socket.once("close", () => resolve()));
}

test("a proxy that drops responses still delivers requests", async () => {
  proxy.dropResponses("n1");
  client.write("one");
  await until("the server receives the data", () => serverReceived === "one");
  expect(proxy.deliversFrom("n1")).toBe(true);
  expect(clientReceived).toBe("");
});

test("a proxy that drops requests delivers nothing, and disconnects when healed", async () => {
  proxy.dropRequests("n1");
  client.write("one");
  expect(proxy.deliversFrom("n1")).toBe(false);
  const closed = isClosed(client);
  proxy.heal();
  await closed;
  expect(serverReceived).toBe("");
});

test("delayed data arrives in order, even after the delay is removed", async () => {
  proxy.slowDown({ minMs: 60, maxMs: 120 });
  const startedAt = performance.now();
  const letters = "abcdefghijklmnopqrstuvwxyz";
  for (const letter of letters) {
    client.write(letter);
    if (letter === "m") proxy.slowDown(null);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await until("the server receives all chunks", () => serverReceived.length === letters.length);
  expect(serverReceived).toBe(letters);
  expect(performance.now() - startedAt).toBeGreaterThan(55);
});

test("resetting the proxy closes its open connections", async () => {
  const closed = isClosed(client);
  proxy.reset();
  await closed;
});
