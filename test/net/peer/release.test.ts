/** A node exchanges nothing with a peer of too old a release, and admits every later release. */
import { afterEach, expect, test } from "vitest";
import { MEDIA_TYPE } from "../../../src/net/peer/wire/protocol.ts";
import golden from "../../golden/peer-calls.json" with { type: "json" };
import { withRelease } from "../../support/release-headers.ts";
import { until } from "../../support/until.ts";
import { heartbeatOf, n2 } from "./arbitrary.ts";
import { IDENTITY_LINES, Lab, LONG_TIMEOUT_MS } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const ADVICE = /upgrade all nodes to 0\.13\.0 first, or stop all nodes/;
const REPORTED = [[n2, "PROTOCOL_MISMATCH", expect.stringMatching(ADVICE)]];
const TOO_OLD = [null, "0.12.0", "0.12.14", "0.9.0", "unknown"];
const ADMITTED = ["0.13.0", "0.13.1", "0.15.0-rc.1", "0.100.0", "1.0.0"];

/** A real server, behind a proxy that puts the versions of `shown` into requests and responses. */
async function connectAs(versions: { sender?: string | null; server?: string | null }) {
  const server = await lab.server();
  const shown = { sender: "0.13.0", server: "0.13.0", ...versions };
  const proxy = await lab.raw((near) => {
    const far = lab.connect(server);
    near.on("close", () => far.destroy());
    near.on("data", (chunk) => far.write(withRelease(chunk, shown.sender)));
    far.on("data", (chunk) => near.write(withRelease(chunk, shown.server)));
    far.on("end", () => near.end());
  });
  const { transport, onRefused } = lab.transport();
  transport.setPeers(new Map([[n2, proxy.url]]));
  return { server, shown, transport, onRefused };
}

function sendUntil(transport, what: string, isDone: () => boolean): Promise<unknown> {
  return until(what, () => {
    transport.send(n2, [heartbeatOf(0, 1)]);
    return isDone();
  });
}

function failToSend(transport): Promise<unknown> {
  const hasFailed = () => transport.stats().get(n2).failures >= 3;
  return sendUntil(transport, "several attempts have failed", hasFailed);
}

function forward(transport): Promise<unknown> {
  return transport.calls.forward(n2, [Uint8Array.of(7)], LONG_TIMEOUT_MS);
}

async function connectToServerWithoutRoutes() {
  const { url } = await lab.raw((socket) => {
    socket.on("data", () => socket.write("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n"));
  });
  const connected = lab.transport();
  connected.transport.setPeers(new Map([[n2, url]]));
  return connected;
}

test("a node without data says once why a peer lacks its first call", async () => {
  const { transport, onRefused } = await connectToServerWithoutRoutes();
  for (let count = 0; count < 3; count++) {
    const call = transport.calls.origin(n2, "c1", LONG_TIMEOUT_MS);
    await expect(call).rejects.toMatchObject({ sent: false, refusal: null });
  }
  expect(onRefused.mock.calls).toEqual(REPORTED);
});

test("a server without streams, such as 0.1.0, counts as an older release", async () => {
  const { transport, onRefused } = await connectToServerWithoutRoutes();
  await failToSend(transport);
  expect(transport.hasOlderPeer).toBe(true);
  expect(onRefused.mock.calls).toEqual(REPORTED);
});

test.each(TOO_OLD)("a peer of %s gets no message or write until it is upgraded", async (old) => {
  const { server, shown, transport, onRefused } = await connectAs({ server: old });
  await failToSend(transport);
  await expect(forward(transport)).rejects.toMatchObject({ sent: false });
  expect(transport.hasOlderPeer).toBe(true);
  expect([server.received, server.forwarded]).toEqual([[], []]);
  expect(onRefused.mock.calls).toEqual(REPORTED);

  shown.server = "0.13.0";
  await sendUntil(transport, "a message arrives", () => server.received.length > 0);
  expect(await forward(transport)).toMatchObject({ type: "taken" });
  expect(transport.hasOlderPeer).toBe(false);
});

test.each(TOO_OLD)("a sender of %s is refused with the remedy", async (old) => {
  const { server, transport, onRefused } = await connectAs({ sender: old });
  await failToSend(transport);
  const refused = { sent: false, refusal: "PROTOCOL_MISMATCH" };
  await expect(forward(transport)).rejects.toMatchObject(refused);
  await expect(transport.calls.hello(n2, null, LONG_TIMEOUT_MS)).rejects.toMatchObject(refused);
  await expect(transport.calls.origin(n2, "c1", LONG_TIMEOUT_MS)).rejects.toMatchObject(refused);
  expect([server.received, server.forwarded]).toEqual([[], []]);
  expect(onRefused.mock.calls).toEqual(REPORTED);
});

test("a request of an older release does not disturb an open stream to its sender", async () => {
  const { server, transport, onRefused } = await connectAs({});
  await sendUntil(transport, "a message arrives", () => server.received.length > 0);
  transport.onOlderRequest(n2);
  expect(await forward(transport)).toMatchObject({ type: "taken" });
  expect(onRefused).not.toHaveBeenCalled();
});

test.each(ADMITTED)("a peer of %s is admitted in both directions", async (version) => {
  const { server, transport, onRefused } = await connectAs({ sender: version, server: version });
  await sendUntil(transport, "a message arrives", () => server.received.length > 0);
  expect(await forward(transport)).toMatchObject({ type: "taken" });
  expect(onRefused).not.toHaveBeenCalled();
});

test("a renewal that 0.13.0 relays is declined without a status that it would log", async () => {
  const server = await lab.server();
  const { path, request } = golden.relayRenewals;
  const identity = Object.fromEntries(IDENTITY_LINES.map((line) => line.split(": ")));
  const response = await fetch(`${server.url}${path}`, {
    method: "POST",
    headers: { ...identity, "content-type": MEDIA_TYPE },
    body: Buffer.from(request[0], "hex"),
  });
  expect([response.status, await response.json()]).toMatchObject([410, { code: "ROUTE_REMOVED" }]);
});
