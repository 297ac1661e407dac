/** A transport recognizes the release of a peer, and sends nothing to an older one. */
import { afterEach, expect, test } from "vitest";
import { HIDDEN_HEADERS, withoutHeaders } from "../../support/release-headers.ts";
import { until } from "../../support/until.ts";
import { heartbeatOf, n2 } from "./arbitrary.ts";
import { Lab, LONG_TIMEOUT_MS } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const ADVICE = /upgrade all nodes to 0\.12\.0 first, or stop all nodes/;

/** A real server, whose responses look like those of `peer.release`. */
async function connectTo(release) {
  const server = await lab.server();
  const peer = { release, responses: "" };
  const proxy = await lab.raw((near) => {
    const far = lab.connect(server);
    near.on("close", () => far.destroy()).pipe(far);
    far.on("data", (chunk) => {
      peer.responses += chunk.toString("latin1");
      near.write(withoutHeaders(chunk, HIDDEN_HEADERS[peer.release]));
    });
  });
  const { transport, onRefused } = lab.transport();
  transport.setPeers(new Map([[n2, proxy.url]]));
  return { server, peer, proxy, transport, onRefused };
}

test.each(["current", "previous", "older"])("a probe finds the %s release", async (release) => {
  const { transport, proxy } = await connectTo(release);
  expect(await transport.probeRelease(n2)).toBe(release);
  await until("the probe has closed its connection", () => proxy.sockets.every((s) => s.destroyed));
});

test("a probe of a peer that is down has no result", async () => {
  const { transport, onRefused } = lab.transport();
  transport.setPeers(new Map([[n2, await lab.deadUrl()]]));
  expect(await transport.probeRelease(n2)).toBeNull();
  expect(onRefused).not.toHaveBeenCalled();
});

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
  expect(onRefused.mock.calls).toEqual([[n2, "PROTOCOL_MISMATCH", expect.stringMatching(ADVICE)]]);
});

test("a server without streams, such as 0.1.0, counts as an older release", async () => {
  const { transport, onRefused } = await connectToServerWithoutRoutes();
  expect(await transport.probeRelease(n2)).toBe("older");
  expect(onRefused.mock.calls).toEqual([[n2, "PROTOCOL_MISMATCH", expect.stringMatching(ADVICE)]]);
});

test("an older release gets no message and no write until it is upgraded", async () => {
  const { server, peer, transport, onRefused } = await connectTo("older");
  const send = () => transport.send(n2, [heartbeatOf(0, 1)]);
  await until("several attempts have failed", () => {
    send();
    return transport.stats().get(n2).failures >= 3;
  });
  const forward = () => transport.calls.forward(n2, [Uint8Array.of(7)], LONG_TIMEOUT_MS);
  await expect(forward()).rejects.toMatchObject({ sent: false });
  expect(transport.hasOlderPeer).toBe(true);
  expect([server.received, server.forwarded]).toEqual([[], []]);
  expect(onRefused.mock.calls).toEqual([[n2, "PROTOCOL_MISMATCH", expect.stringMatching(ADVICE)]]);

  peer.release = "previous";
  await until("a message arrives", () => {
    send();
    return server.received.length > 0;
  });
  expect(await forward()).toMatchObject({ type: "taken" });
  expect(transport.hasOlderPeer).toBe(false);
});

test("an accepted stream has all the headers that 0.12.0 reads", async () => {
  const { peer, transport } = await connectTo("current");
  await transport.probeRelease(n2);
  const names = ["times", "read-confirmation", "reports-progress", "resignation", "lease-promise"];
  for (const name of [...names, "write-queue", "format"])
    expect(peer.responses).toContain(`\r\nquorate-${name}: `);
});
