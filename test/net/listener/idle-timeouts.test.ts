/** Which idle timeout applies to a connection, and when. */
import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { sweepIdleConnections } from "../../../src/net/listener/idle-timeouts.ts";
import { until } from "../../support/until.ts";

const HOUR_MS = 3_600_000;

async function openConnection(timeouts) {
  const server = createServer();
  sweepIdleConnections(server, timeouts);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = connect(server.address().port, "127.0.0.1").resume();
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  return { server, client };
}

/** Sends a request that the server leaves to the test. */
async function openRequest(timeouts) {
  const { server, client } = await openConnection(timeouts);
  const send = async () => {
    client.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
    const [{ socket }, response] = await once(server, "request");
    return { socket, response, timerMs: socket.timeout ?? 0 };
  };
  return { client, send, ...(await send()) };
}

test("a connection is closed if its request makes no progress", async () => {
  const { client } = await openRequest({ socketTimeoutMs: 20, keepAliveTimeoutMs: HOUR_MS });
  await once(client, "close");
  expect(client.bytesRead).toBe(0);
});

test("the timeout of a request also applies before the first request's headers", async () => {
  const timeouts = { socketTimeoutMs: HOUR_MS, keepAliveTimeoutMs: 3_000 };
  const { server, client } = await openConnection(timeouts);
  client.write("GET / HTTP/1.1\r\n");
  const [socket] = await once(server, "connection");
  await until("a timeout applies", () => socket.timeout > 0);
  expect(socket.timeout).toBe(HOUR_MS);
});

test("the timeout follows whether a request is in progress", async () => {
  const timeouts = { socketTimeoutMs: HOUR_MS, keepAliveTimeoutMs: 3_000 };
  const { socket, response, send } = await openRequest(timeouts);
  await until("the request's timeout applies", () => socket.timeout === HOUR_MS);
  response.end();
  await until("the timeout between requests applies", () => socket.timeout === 4_000);
  expect((await send()).timerMs).toBe(0);
  await until("the request's timeout applies again", () => socket.timeout === HOUR_MS);
});
