/** Streams between nodes: what they carry, and how they end. */
import { once } from "node:events";
import type { Socket } from "node:net";
import { afterEach, describe, expect, test, vi } from "vitest";
import type { ForwardReply } from "../../../src/net/peer/wire/call-schemas.ts";
import type { Term } from "../../../src/core/raft/types.ts";
import { PeerCallError } from "../../../src/net/peer/sending/peer-link.ts";
import { type Admission, identityHeaders } from "../../../src/net/peer/wire/identity.ts";
import { appendOf, heartbeatOf, n1, n2 } from "./arbitrary.ts";
import { RELEASE_HEADER_LINE } from "../../../src/net/peer/wire/release.ts";
import { until } from "../../support/until.ts";
import { IDENTITY_LINES, identityOf, Lab, LONG_TIMEOUT_MS, type RunningServer } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const put = [Uint8Array.of(1)];
const SWITCH =
  "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: quorate-frames\r\n" +
  `${RELEASE_HEADER_LINE}\r\n`;

/** A transport with an open stream to the server. */
async function streaming(server: RunningServer, self = identityOf(n1)) {
  const made = lab.transport({ self });
  made.transport.setPeers(new Map([[n2, server.url]]));
  made.transport.send(n2, [heartbeatOf(0, 1)]);
  await until("the stream is open", () => server.received.length === 1);
  return made;
}

async function failure(call: Promise<unknown>): Promise<PeerCallError> {
  const error: unknown = await call.then(
    () => null,
    (reason: unknown) => reason,
  );
  if (error instanceof PeerCallError) return error;
  throw new Error("not a PeerCallError", { cause: error });
}

describe("a peer stream carries", () => {
  test("messages and small calls, without POST requests", async () => {
    const server = await lab.server();
    const { transport } = await streaming(server);
    const { calls } = transport;
    const replies = await Promise.all([
      calls.forward(n2, put, LONG_TIMEOUT_MS),
      calls.readIndex(n2, { mayLease: false }, LONG_TIMEOUT_MS),
      calls.forward(n2, put, LONG_TIMEOUT_MS),
    ]);
    expect(replies.map(({ type }) => type)).toEqual(["taken", "confirmed", "taken"]);
    expect(server.posts).toBe(0);
  });

  test("no large calls, because heartbeats would wait behind them", async () => {
    const server = await lab.server();
    const { transport } = await streaming(server);
    await transport.calls.forward(n2, [new Uint8Array(100_000)], LONG_TIMEOUT_MS);
    expect(server.posts).toBe(1);
  });

  test("more data than its flow-control window, if the peer keeps reading", async () => {
    const server = await lab.server();
    const { transport, onUnreachable } = await streaming(server);
    const large = new Uint8Array(1_500_000);
    for (let i = 0; i < 6; i++) transport.send(n2, [appendOf(i, [large])]);
    await until("all messages are received", () => server.received.length === 7);
    expect(onUnreachable).not.toHaveBeenCalled();
  });
});

describe("a peer stream ends", () => {
  test("when the peer stops reading, and the peer is reported as unreachable", async () => {
    const hung = await lab.raw((socket) => {
      socket.once("data", () => {
        socket.write(SWITCH);
        socket.resume();
      });
    });
    const { transport, onUnreachable } = lab.transport({ limits: { messageTimeoutMs: 100 } });
    transport.setPeers(new Map([[n2, hung.url]]));
    transport.send(n2, [heartbeatOf(0, 1)]);
    await until("reported", () => onUnreachable.mock.calls.length === 1);
    transport.send(n2, [heartbeatOf(0, 1)]);
    await until("another connection is tried", () => hung.sockets.length === 2);
  });

  test("after one request timeout of silence, so that no late write is accepted", async () => {
    const limits = { headersTimeoutMs: 1_000, keepAliveTimeoutMs: 3_600_000 };
    const { onUnreachable } = await streaming(await lab.server({ limits }));
    await until("the peer has closed the stream", () => onUnreachable.mock.calls.length === 1);
  });

  test("when the peer closes it, and in-flight calls have an unknown outcome", async () => {
    const isAsked = vi.fn<() => void>();
    const never = new Promise<never>(() => {});
    const server = await lab.server({
      handlers: {
        forward: () => {
          isAsked();
          return never;
        },
      },
    });
    const { transport, onUnreachable } = await streaming(server);
    const call = failure(transport.calls.forward(n2, put, 10_000));
    await until("asked", () => isAsked.mock.calls.length === 1);
    await server.app.close();
    expect(await call).toMatchObject({ sent: true });
    expect(onUnreachable).toHaveBeenCalled();
  });

  test("when the peer shuts down, after its in-flight calls have completed", async () => {
    const forwarded = Promise.withResolvers<ForwardReply>();
    const onForward = vi.fn(() => forwarded.promise);
    const server = await lab.server({ handlers: { forward: onForward } });
    const { transport } = await streaming(server);
    const earlier = transport.calls.forward(n2, put, 10_000);
    await until("asked", () => onForward.mock.calls.length === 1);
    const closed = server.app.close();
    // The peer refuses calls once it has begun to close.
    const refusal = (): Promise<unknown> =>
      transport.calls.readIndex(n2, { mayLease: false }, 10_000).then(refusal);
    expect(await failure(refusal())).toMatchObject({ sent: false });
    expect(await failure(transport.calls.forward(n2, put, 10_000))).toMatchObject({ sent: false });
    const reply: ForwardReply = { type: "refused", reason: "busy", leader: n2, term: 1 as Term };
    forwarded.resolve(reply);
    expect(await earlier).toEqual(reply);
    await closed;
  });

  test("when the sender is removed, and the sender is told the reason", async () => {
    const admit = vi.fn<() => "yes" | "removed">(() => "yes");
    const server = await lab.server({ admission: { admit } });
    const { transport, onRefused } = await streaming(server);
    admit.mockReturnValue("removed");
    expect(await failure(transport.calls.forward(n2, put, LONG_TIMEOUT_MS))).toMatchObject({
      sent: false,
    });
    transport.send(n2, [heartbeatOf(0, 1)]);
    await until("the refusal is reported", () => onRefused.mock.calls.length === 1);
    expect(onRefused.mock.calls[0]?.[1]).toBe("REMOVED");
    expect(server.received).toHaveLength(1);
  });

  test("when the sender is no longer a member, after its in-flight calls complete", async () => {
    const admit = vi.fn<() => "yes" | "removed">(() => "yes");
    const forwarded = Promise.withResolvers<ForwardReply>();
    const onForward = vi.fn(() => forwarded.promise);
    const server = await lab.server({ admission: { admit }, handlers: { forward: onForward } });
    const { transport } = await streaming(server);
    const earlier = transport.calls.forward(n2, put, 10_000);
    await until("asked", () => onForward.mock.calls.length === 1);
    admit.mockReturnValue("removed");
    expect(await failure(transport.calls.forward(n2, put, LONG_TIMEOUT_MS))).toMatchObject({
      sent: false,
    });
    const reply: ForwardReply = { type: "refused", reason: "busy", leader: n2, term: 1 as Term };
    forwarded.resolve(reply);
    expect(await earlier).toEqual(reply);
  });

  test("when the sender finishes recovery, because its identity changes", async () => {
    const admit = vi.fn<Admission["admit"]>(() => "yes");
    const server = await lab.server({ admission: { admit } });
    const self = { ...identityOf(n1), since: null as number | null };
    const { transport } = await streaming(server, self);
    self.since = 12;
    transport.send(n2, [heartbeatOf(0, 1)]);
    await until("received", () => server.received.length === 2);
    expect(admit.mock.calls.map(([{ since }]) => since)).toEqual([null, null, 12, 12]);
  });

  test.each([
    ["an unknown request", [0, 0, 0, 0, 99, 0, 0, 0, 1]],
    ["a frame that is too large", [0xff, 0, 0, 0, 0, 0, 0, 0, 0]],
    ["a malformed body", [0, 0, 0, 1, 0, 0, 0, 0, 0, 7]],
    ["a malformed call", [0, 0, 0, 1, 2, 0, 0, 0, 9, 7]],
  ])("on receiving %s", async (_what, bytes) => {
    const server = await lab.server();
    const socket = await upgraded(server);
    socket.write(Uint8Array.from(bytes));
    await once(socket, "close");
    expect(server.received).toEqual([]);
  });
});

/** Opens a raw connection and upgrades it to a stream. */
async function upgraded(server: RunningServer): Promise<Socket> {
  const socket = lab.connect(server);
  const upgrade = "connection: upgrade\r\nupgrade: quorate-frames";
  const head = `GET /raft/v1/stream HTTP/1.1\r\nhost: n2\r\n${upgrade}\r\n`;
  socket.write(`${head}${IDENTITY_LINES.join("\r\n")}\r\n\r\n`);
  const [answer] = (await once(socket, "data")) as [Buffer];
  expect(answer.toString("latin1")).toMatch(/^HTTP\/1.1 101 /);
  return socket;
}

test("a request without an upgrade header gets a 426", async () => {
  const server = await lab.server();
  const headers = identityHeaders(identityOf(n1), n2, null);
  const response = await fetch(`${server.url}/raft/v1/stream`, { headers });
  expect(response.status).toBe(426);
});
