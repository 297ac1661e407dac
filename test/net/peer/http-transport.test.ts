/** Raft messages to real servers: ordering, batching, limits and failures. */
import { once } from "node:events";
import { buildConnector } from "undici";
import { afterEach, describe, expect, test, vi } from "vitest";
import type { Transport } from "../../../src/core/driver/interfaces.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import { transportLimits } from "../../../src/net/peer/sending/http-transport.ts";
import { isPeerUrl } from "../../../src/lib/url.nodejs.ts";
import { appendOf, heartbeatOf, n2, n3 } from "./arbitrary.ts";
import { until } from "../../support/until.ts";
import { Lab } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const append = (prev: number, bytes = 10) => appendOf(prev, [new Uint8Array(bytes)]);
const prevOf = (m: Message) => (m.type === "append" ? m.prevIndex : -1);

test("messages to an unknown peer are dropped without an error", () => {
  const port: Transport = lab.transport().transport;
  expect(() => port.send("nobody" as NodeId, [append(1)])).not.toThrow();
});

test("all messages arrive in order, in batches", async () => {
  const server = await lab.server();
  const { transport, onUnreachable } = lab.transport();
  transport.setPeers(new Map([[n2, server.url]]));
  for (let turn = 0; turn < 100; turn++) {
    transport.send(
      n2,
      [0, 1, 2, 3, 4].map((i) => append(turn * 5 + i)),
    );
    await new Promise(setImmediate);
  }
  await until("all messages are received", () => server.received.length === 500);
  expect(server.received.map(prevOf)).toEqual(Array.from({ length: 500 }, (_, i) => i));
  expect(transport.stats().get(n2)?.batches).toBeLessThan(150);
  expect(transport.stats().get(n2)).toMatchObject({ messages: 500, dropped: 0, failures: 0 });
  expect(onUnreachable).not.toHaveBeenCalled();
});

test("calls follow a peer whose old address now belongs to another node", async () => {
  const [other, peer] = [await lab.server({ id: n3 }), await lab.server()];
  let { port } = other;
  const connectorTo = () => (target, done) => buildConnector({})({ ...target, port }, done);
  const { transport } = lab.transport({ connectorTo, limits: { callConnectionsMax: 1 } });
  transport.setPeers(new Map([[n2, other.url]]));
  const hello = () => transport.calls.hello(n2, null, 60_000);
  await expect(hello()).rejects.toMatchObject({ refusal: "NOT_ME" });
  ({ port } = peer);
  await hello().catch(() => null);
  expect(await hello()).toMatchObject({ name: n2 });
});

test("messages sent in one event loop turn form one batch", async () => {
  const server = await lab.server();
  const { transport } = lab.transport();
  transport.setPeers(new Map([[n2, server.url]]));
  transport.send(n2, [append(1)]);
  transport.send(n2, [append(2), heartbeatOf(0, 1)]);
  await until("all messages are received", () => server.received.length === 3);
  expect(transport.stats().get(n2)?.batches).toBe(1);
});

test("a batch does not wait for the response to the previous one", async () => {
  const server = await lab.server();
  const link = { isMuted: false };
  const proxy = await lab.raw((near) => {
    const far = lab.connect(server);
    near.pipe(far);
    far.on("data", (bytes) => link.isMuted || near.write(bytes));
  });
  const { transport } = lab.transport({ limits: { messageTimeoutMs: 3_600_000 } });
  transport.setPeers(new Map([[n2, proxy.url]]));
  transport.send(n2, [append(0)]);
  await until("the stream is open", () => server.received.length === 1);
  link.isMuted = true;
  for (let i = 1; i <= 20; i++) {
    transport.send(n2, [append(i)]);
    await until("the batch arrives without a response", () => server.received.length === i + 1);
  }
  expect(server.received.map(prevOf)).toEqual(Array.from({ length: 21 }, (_, i) => i));
});

test("a large entry is sent in a batch of its own", async () => {
  const server = await lab.server();
  const { transport } = lab.transport({ limits: { batchBytesMax: 1000 } });
  transport.setPeers(new Map([[n2, server.url]]));
  transport.send(n2, [append(1), append(2, 16 * 1024 * 1024), append(3)]);
  await until("all messages are received", () => server.received.length === 3);
  expect(server.received.map(prevOf)).toEqual([1, 2, 3]);
  expect(transport.stats().get(n2)?.batches).toBe(3);
});

describe("a failing peer", () => {
  test("does not delay other peers while it hangs, and its queue is bounded", async () => {
    const hung = await lab.hung();
    const server = await lab.server({ id: n3 });
    const limits = { messageTimeoutMs: 60_000, outbox: { messages: 50, bytes: 2_000_000 } };
    const { transport } = lab.transport({ limits });
    transport.setPeers(
      new Map([
        [n2, hung.url],
        [n3, server.url],
      ]),
    );
    for (let i = 0; i < 500; i++) {
      transport.send(n2, [{ ...append(i, 1000), to: n2 }]);
      transport.send(n3, [{ ...append(i, 1000), to: n3 }]);
      await new Promise(setImmediate);
    }
    await until("the healthy peer has all messages", () => server.received.length === 500);
    const { batches, queued, messages, dropped, failures } = transport.stats().get(n2) ?? {};
    expect({ batches, queued, failures }).toEqual({ batches: 1, queued: 50, failures: 0 });
    expect((messages ?? 0) + (queued ?? 0) + (dropped ?? 0)).toBe(500);
  });

  test("is reported for each failed request, and retried with backoff", async () => {
    const url = await lab.deadUrl();
    const { transport, onUnreachable } = lab.transport({
      limits: { backoffMinMs: 20, backoffMaxMs: 80 },
    });
    transport.setPeers(new Map([[n2, url]]));
    const start = performance.now();
    while (performance.now() - start < 600 || onUnreachable.mock.calls.length <= 3) {
      transport.send(n2, [heartbeatOf(0, 1)]);
      await new Promise(setImmediate);
    }
    const { failures = 0 } = transport.stats().get(n2) ?? {};
    expect(onUnreachable.mock.calls.length).toBe(failures);
    expect(new Set(onUnreachable.mock.calls.flat())).toEqual(new Set([n2]));
    // Without backoff, there would be about one failure per millisecond.
    expect(performance.now() - start).toBeGreaterThan(24 * failures);
  });

  test("loses only the batch that times out", async () => {
    const hung = await lab.hung();
    const { transport, onUnreachable } = lab.transport({ limits: { messageTimeoutMs: 1_000 } });
    transport.setPeers(new Map([[n2, hung.url]]));
    transport.send(n2, [append(1)]);
    await until("the first batch is in flight", () => hung.sockets.length > 0);
    transport.send(n2, [append(2)]);
    await until("each batch times out separately", () => onUnreachable.mock.calls.length === 2);
    // The connection is not reused, because the old response may still arrive on it.
    await until("the second batch went over another connection", () => hung.sockets.length >= 2);
    expect(transport.stats().get(n2)).toMatchObject({ batches: 2, messages: 2, failures: 2 });
  });

  test("receives messages again as soon as it recovers", async () => {
    const first = await lab.server();
    const { transport, onUnreachable } = lab.transport();
    transport.setPeers(new Map([[n2, first.url]]));
    transport.send(n2, [append(1)]);
    await until("the peer is up", () => first.received.length === 1);
    await first.app.close();
    await until("the stream and a new one are lost", () => onUnreachable.mock.calls.length === 2);
    transport.send(n2, [append(2)]);
    await until("the batch is lost", () => onUnreachable.mock.calls.length === 3);
    const second = await lab.server({ port: first.port });
    transport.send(n2, [append(3)]);
    await until("the peer is back", () => second.received.length > 0);
    expect(second.received.map(prevOf)).toEqual([3]);
  });

  test("is retried without backoff once it is known to be back", async () => {
    const url = await lab.deadUrl();
    const limits = { backoffMinMs: 1e9, backoffMaxMs: 1e9 };
    const { transport, onUnreachable } = lab.transport({ limits });
    transport.setPeers(new Map([[n2, url]]));
    transport.send(n2, [append(1)]);
    await until("the batch is lost", () => onUnreachable.mock.calls.length === 1);
    transport.send(n2, [append(2)]);
    const server = await lab.server({ port: Number(new URL(url).port) });
    expect(transport.retryNow(n2)).toBe(true);
    await until("the queued batch arrives", () => server.received.length === 1);
    expect(transport.retryNow(n2)).toBe(false);
  });

  test("has its backoff reset after a success", async () => {
    const waits: number[] = [];
    const below = (bound: number) => {
      waits.push(bound);
      return 0;
    };
    const url = await lab.deadUrl();
    const { transport, onUnreachable } = lab.transport({ random: { below } });
    transport.setPeers(new Map([[n2, url]]));
    const fail = async (times: number) => {
      onUnreachable.mockClear();
      for (let i = 1; i <= times; i++) {
        transport.send(n2, [append(i)]);
        await until("one more failure", () => onUnreachable.mock.calls.length === i);
      }
    };
    await fail(3);
    const server = await lab.server({ port: Number(new URL(url).port) });
    transport.send(n2, [append(9)]);
    await until("a request succeeds between the failures", () => server.received.length === 1);
    onUnreachable.mockClear();
    await server.app.close();
    await until("the stream and a new one are lost", () => onUnreachable.mock.calls.length === 2);
    await fail(1);
    const [first, second, third] = waits;
    expect(third).toBeGreaterThan(second ?? 0);
    expect(waits).toEqual([first, second, third, first, second]);
  });

  test("is disconnected if it sends an endless response", async () => {
    const chatty = await lab.raw((socket) => {
      const head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
      const piece = `10000\r\n${"x".repeat(0x10000)}\r\n`;
      socket.once("data", () => {
        socket.write(head);
        const more = () => {
          while (!socket.destroyed && socket.write(piece));
        };
        socket.on("drain", more);
        more();
      });
    });
    const { transport, onUnreachable } = lab.transport({ limits: { messageTimeoutMs: 60_000 } });
    transport.setPeers(new Map([[n2, chatty.url]]));
    transport.send(n2, [append(1)]);
    await until("the response is cut off", () => onUnreachable.mock.calls.length === 1);
  });

  test("with an unresolvable name does not delay other peers", async () => {
    const server = await lab.server({ id: n3 });
    const { transport } = lab.transport();
    transport.setPeers(
      new Map([
        [n2, "http://no-such-host.invalid:5001"],
        [n3, server.url],
      ]),
    );
    for (let i = 0; i < 20; i++) {
      transport.send(n2, [append(i)]);
      transport.send(n3, [{ ...append(i), to: n3 }]);
      await until("received", () => server.received.length === i + 1);
    }
  });
});

describe("addresses", () => {
  test("a peer that moved is found at its new address", async () => {
    const before = await lab.hung();
    const after = await lab.server();
    const { transport } = lab.transport({ limits: { messageTimeoutMs: 60_000 } });
    transport.setPeers(new Map([[n2, before.url]]));
    transport.send(n2, [append(1)]);
    await until("the old address was tried", () => before.sockets.length === 1);
    const cut = once(before.sockets[0] ?? after.app.server, "close");
    transport.setPeers(new Map([[n2, after.url]]));
    transport.send(n2, [append(2)]);
    await until("received", () => after.received.length === 1);
    await cut;
    expect(after.received.map(prevOf)).toEqual([2]);
  });

  test("an unchanged peer keeps its connections, and a removed peer loses them", async () => {
    const server = await lab.server();
    const { transport } = lab.transport();
    transport.setPeers(new Map([[n2, server.url]]));
    transport.send(n2, [append(1)]);
    await until("received", () => server.received.length === 1);
    const connections = () => Promise.resolve(server.listener.connectionCount);
    expect(await connections()).toBe(1);
    transport.setPeers(
      new Map([
        [n2, server.url],
        [n3, "http://127.0.0.1:1"],
      ]),
    );
    transport.send(n2, [append(2)]);
    await until("received", () => server.received.length === 2);
    // The second connection is the stream for heartbeats.
    await expect.poll(connections).toBe(2);
    expect(transport.stats().get(n2)).toMatchObject({ isConnected: true, failures: 0 });
    transport.setPeers(new Map());
    transport.send(n2, [append(3)]);
    await expect.poll(connections).toBe(0);
    expect(server.received).toHaveLength(2);
    expect(transport.stats().size).toBe(0);
  });

  test.each([
    ["that is removed", () => new Map<NodeId, string>()],
    ["that moved", () => new Map([[n2, "http://127.0.0.1:1"]])],
  ])("an in-flight call to a peer %s still gets its reply", async (_what, next) => {
    let answer = () => {};
    const isAsked = vi.fn<() => void>();
    const server = await lab.server({
      handlers: {
        readIndex: async () => {
          isAsked();
          await new Promise<void>((resolve) => {
            answer = resolve;
          });
          return { type: "confirmed", term: 7 as Term, index: 12 as Index, byLease: false };
        },
      },
    });
    const { transport } = lab.transport();
    transport.setPeers(new Map([[n2, server.url]]));
    const called = transport.calls.readIndex(n2, { mayLease: false }, 10_000);
    await until("asked", () => isAsked.mock.calls.length === 1);
    transport.setPeers(next());
    answer();
    expect(await called).toMatchObject({ type: "confirmed", index: 12 });
    const connections = () => Promise.resolve(server.listener.connectionCount);
    await expect.poll(connections).toBe(0);
  });

  test("an in-flight call to a removed peer fails when the transport closes", async () => {
    const hung = await lab.hung();
    const { transport } = lab.transport();
    transport.setPeers(new Map([[n2, hung.url]]));
    const called = transport.calls
      .readIndex(n2, { mayLease: false }, 60_000)
      .catch((error: unknown) => error);
    await until("asked", () => hung.sockets.length === 1);
    transport.setPeers(new Map());
    await transport.close();
    expect(await called).toMatchObject({ name: "PeerCallError", sent: true });
  });

  test("an invalid URL is ignored", () => {
    const { transport } = lab.transport();
    transport.setPeers(new Map([[n2, "not an address"]]));
    transport.send(n2, [append(1)]);
    expect(transport.stats().size).toBe(0);
  });

  test.each([
    ["http://10.0.0.1:5001", true],
    ["http://node-2.example:5001/", true],
    ["https://[::1]:5001", true],
    ["10.0.0.1:5001", false],
    ["ftp://10.0.0.1", false],
    ["http://10.0.0.1/path", false],
    ["http://10.0.0.1/?q", false],
    ["http://user:secret@10.0.0.1", false],
    ["http://10.0.0.1:5001\r\n", false],
    ["http://10.0.0.1\n:5001", false],
    [" http://10.0.0.1:5001", false],
    ["", false],
  ])("isPeerUrl(%s) is %s", (url, expected) => {
    expect(isPeerUrl(url)).toBe(expected);
  });
});

test("close ends all connections, and later messages are dropped", async () => {
  const hung = await lab.hung();
  const { transport, onUnreachable } = lab.transport({ limits: { messageTimeoutMs: 60_000 } });
  transport.setPeers(new Map([[n2, hung.url]]));
  transport.send(n2, [append(1)]);
  await until("the request is in flight", () => hung.sockets.length === 1);
  await transport.close();
  await transport.close();
  transport.setPeers(new Map([[n2, hung.url]]));
  transport.send(n2, [append(2)]);
  expect(transport.stats().size).toBe(0);
  expect(onUnreachable).not.toHaveBeenCalled();
});

test.each([
  { heartbeatMs: 50, electionMs: 250, timeoutMs: 500 },
  { heartbeatMs: 100, electionMs: 500, timeoutMs: 1_000 },
  { heartbeatMs: 100, electionMs: 1_000, timeoutMs: 1_000 },
  { heartbeatMs: 100, electionMs: 10_000, timeoutMs: 10_000 },
])("the timeouts follow the heartbeat and the election timeout: %o", (settings) => {
  expect(transportLimits(settings)).toMatchObject({
    connectTimeoutMs: settings.timeoutMs,
    messageTimeoutMs: settings.timeoutMs,
    callTimeoutMs: Math.max(1_000, settings.electionMs),
    backoffMaxMs: 2 * settings.heartbeatMs,
  });
});
