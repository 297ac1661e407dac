/** When a transport reports a peer as disconnected, and what then happens to its calls. */
import { connect, type Socket } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { until } from "../../support/until.ts";
import { heartbeatOf, n2 } from "./arbitrary.ts";
import { Lab, LONG_TIMEOUT_MS } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const put = [Uint8Array.of(1)];

/** A transport with a stream through a proxy. A test replaces `proxy.accept`. */
async function streaming({ server: serverPlan = {}, limits = {}, oneWayMs = 0 } = {}) {
  const server = await lab.server(serverPlan);
  const { port } = new URL(await lab.distant(server, oneWayMs));
  const forward = (near: Socket) => {
    const far = connect(Number(port), "127.0.0.1");
    far.on("error", () => far.destroy()).on("close", () => near.destroy());
    near.on("close", () => far.destroy());
    near.pipe(far).pipe(near);
  };
  const proxy = { accept: forward, forward };
  const { url, sockets } = await lab.raw((socket) => proxy.accept(socket));
  const made = lab.transport({ limits });
  made.transport.setPeers(new Map([[n2, url]]));
  made.transport.send(n2, [heartbeatOf(0, 1)]);
  await until("the stream is open", () => server.received.length === 1);
  return { ...made, server, proxy, sockets };
}

const FAILURES = {
  "is closed": (socket: Socket) => socket.destroy(),
  "gets no response": (socket: Socket) => socket.resume(),
  "gets a proxy's error": (socket: Socket) =>
    socket.end("HTTP/1.1 502 Bad Gateway\r\ncontent-length: 0\r\n\r\n"),
};

describe.each(Object.entries(FAILURES))("if a new connection %s", (_, accept) => {
  test.each(["destroy", "resetAndDestroy"])("the peer is reported after %s", async (end) => {
    const { proxy, sockets, onDisconnected } = await streaming();
    proxy.accept = accept;
    sockets[0][end]();
    await until("the peer is reported", () => onDisconnected.mock.calls.length > 0);
    expect(onDisconnected.mock.calls).toEqual([[n2]]);
  });

  test.each([1, 100_000])("a call of %i bytes fails as unsent, and early", async (bytes) => {
    const { transport, proxy, sockets, onUnreachable } = await streaming();
    proxy.accept = accept;
    sockets[0].destroy();
    await until("the stream has ended", () => onUnreachable.mock.calls.length > 0);
    const call = transport.calls.forward(n2, [new Uint8Array(bytes)], 100 * LONG_TIMEOUT_MS);
    await expect(call).rejects.toMatchObject({ sent: false });
  });
});

test("a peer that returns gets calls again, and is reported at its next loss", async () => {
  const { transport, proxy, sockets, onDisconnected } = await streaming();
  for (const count of [1, 2]) {
    proxy.accept = FAILURES["is closed"];
    sockets.at(-1).destroy();
    await until("the peer is reported", () => onDisconnected.mock.calls.length === count);
    proxy.accept = proxy.forward;
    await until("the peer is connected", () => {
      transport.send(n2, [heartbeatOf(0, 1)]);
      return transport.stats().get(n2).isConnected;
    });
    expect(await transport.calls.forward(n2, put, LONG_TIMEOUT_MS)).toHaveProperty("positions");
  }
});

describe("a peer is not reported", () => {
  test("until its own streams to this node have ended too", async () => {
    const { transport, proxy, sockets, onDisconnected, onUnreachable } = await streaming();
    const ends = [transport.noteIncomingStream(n2), transport.noteIncomingStream(n2)];
    proxy.accept = FAILURES["is closed"];
    sockets[0].destroy();
    await until("the handshake has failed", () => onUnreachable.mock.calls.length === 2);
    for (const end of ends) {
      expect(onDisconnected).not.toHaveBeenCalled();
      end();
    }
    expect(onDisconnected.mock.calls).toEqual([[n2]]);
  });

  test("if a new handshake succeeds, however distant the peer is", async () => {
    const { transport, sockets, onDisconnected, onUnreachable } = await streaming({
      oneWayMs: 100,
    });
    sockets[0].destroy();
    await until("the stream has ended", () => onUnreachable.mock.calls.length > 0);
    expect(await transport.calls.forward(n2, put, LONG_TIMEOUT_MS)).toHaveProperty("positions");
    expect(onDisconnected).not.toHaveBeenCalled();
  });

  test("after a timeout", async () => {
    const limits = { messageTimeoutMs: 300 };
    const { transport, proxy, sockets, onDisconnected, onUnreachable } = await streaming({
      limits,
    });
    proxy.accept = FAILURES["is closed"];
    sockets[0].unpipe();
    await until("several attempts have failed", () => {
      transport.send(n2, [heartbeatOf(0, 1)]);
      return onUnreachable.mock.calls.length > 3;
    });
    expect(onDisconnected).not.toHaveBeenCalled();
  });

  test("if it has closed an idle stream", async () => {
    const { transport, proxy, onDisconnected, onUnreachable } = await streaming({
      server: { limits: { headersTimeoutMs: 1_000 } },
      limits: { messageTimeoutMs: 500 },
    });
    proxy.accept = FAILURES["is closed"];
    await until("the stream has ended", () => onUnreachable.mock.calls.length === 1);
    transport.send(n2, [heartbeatOf(0, 1)]);
    await until("the handshake has failed", () => onUnreachable.mock.calls.length === 2);
    expect(onDisconnected).not.toHaveBeenCalled();
  });
});
