/** Peer calls: their replies, and whether a failure reports that the peer may have acted. */
import type { Socket } from "node:net";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import type { Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import type { CallRefused } from "../../../src/net/peer/wire/call-schemas.ts";
import type { HttpTransport } from "../../../src/net/peer/sending/http-transport.ts";
import { PeerCallError } from "../../../src/net/peer/sending/peer-link.ts";
import { FORWARD_COUNT_MAX } from "../../../src/net/peer/wire/protocol.ts";
import { n1, n2, n3 } from "./arbitrary.ts";
import { until } from "../../support/until.ts";
import { Lab, LONG_TIMEOUT_MS } from "./peers.ts";
import { REPORT } from "./report-example.ts";

const lab = new Lab();
afterEach(() => lab.close());

const term = 7 as Term;
const put = [Uint8Array.of(1), Uint8Array.of(2, 3)];

function connected(url: string, plan: Parameters<Lab["transport"]>[0] = {}): HttpTransport {
  const { transport } = lab.transport(plan);
  transport.setPeers(new Map([[n2, url]]));
  return transport;
}

/** Resolves to the call's PeerCallError, and rejects if the call succeeds. */
async function failure(call: Promise<unknown>): Promise<PeerCallError> {
  const error = await call.then(
    () => null,
    (reason: unknown) => reason,
  );
  if (error instanceof PeerCallError) return error;
  throw new Error("not a PeerCallError", { cause: error });
}

/** Counts requests by their first lines, over all connections. */
function countRequests(socket: Socket, on: (count: number) => void): void {
  let count = 0;
  socket.on("data", (bytes) => {
    const found = bytes.toString("latin1").split("POST ").length - 1;
    for (let i = 0; i < found; i++) on(++count);
  });
}

describe("replies", () => {
  test("forward returns the log positions of the proposals", async () => {
    const seen: unknown[] = [];
    const server = await lab.server({
      handlers: {
        forward: ({ from }, proposals) => {
          seen.push(from, proposals);
          const positions = [3, 4].map((index) => ({ index: index as Index, term }));
          return Promise.resolve({ type: "taken", term, positions });
        },
      },
    });
    const reply = await connected(server.url).calls.forward(n2, put, LONG_TIMEOUT_MS);
    expect(reply).toEqual({
      type: "taken",
      term,
      positions: [
        { index: 3, term },
        { index: 4, term },
      ],
    });
    expect(seen).toEqual([n1, put]);
  });

  test("forward and readIndex return a not_leader rejection", async () => {
    const refused: CallRefused = { type: "refused", reason: "not_leader", leader: n3, term };
    const answer = () => Promise.resolve(refused);
    const server = await lab.server({ handlers: { forward: answer, readIndex: answer } });
    const { calls } = connected(server.url);
    expect(await calls.forward(n2, put, LONG_TIMEOUT_MS)).toEqual(refused);
    expect(await calls.readIndex(n2, { mayLease: false }, LONG_TIMEOUT_MS)).toEqual(refused);
  });

  test("readIndex uses the lease only if the caller allows it", async () => {
    const server = await lab.server({
      handlers: {
        readIndex: (_from, { mayLease }) =>
          Promise.resolve({ type: "confirmed", term, index: 12 as Index, byLease: mayLease }),
      },
    });
    const { calls } = connected(server.url);
    const confirmed = { type: "confirmed", term, index: 12 };
    expect(await calls.readIndex(n2, { mayLease: false }, LONG_TIMEOUT_MS)).toEqual({
      ...confirmed,
      byLease: false,
    });
    const leased = await calls.readIndex(n2, { mayLease: true }, LONG_TIMEOUT_MS);
    expect(leased).toEqual({ ...confirmed, byLease: true });
  });

  test("digest round-trips its request and reply", async () => {
    const seen: unknown[] = [];
    const answer = { chain: "0123456789abcdef", page: null, capacity: null };
    const server = await lab.server({
      handlers: {
        digest: ({ from }, asked) => {
          seen.push(from, asked);
          return Promise.resolve(answer);
        },
      },
    });
    const majority = { round: 3, chain: null, page: "fedcba9876543210" };
    const about = { term, round: 4, commandCount: 12, start: Uint8Array.of(0xff), revision: 9 };
    const question = { ...about, majority };
    expect(await connected(server.url).calls.digest(n2, question, LONG_TIMEOUT_MS)).toEqual(answer);
    expect(seen).toEqual([n1, question]);
  });

  test("report returns the node's status", async () => {
    const server = await lab.server();
    expect(await connected(server.url).calls.report(n2, null, LONG_TIMEOUT_MS)).toEqual(REPORT);
  });

  test("hello is served even to a non-member", async () => {
    const clientUrl = "http://n2.example:4001";
    const about = { name: n2, fresh: false, clientUrl };
    const server = await lab.server({
      admission: { admit: () => "no" },
      handlers: {
        hello: ({ from, incarnation }) => {
          const knowsAnother = from === n1 && incarnation !== "n1-second";
          return Promise.resolve({ ...about, knowsAnother, silentMs: 17 });
        },
      },
    });
    const reply = await connected(server.url).calls.hello(n2, null, LONG_TIMEOUT_MS);
    expect(reply).toEqual({ ...about, knowsAnother: true, silentMs: 17 });
  });

  test("concurrent calls each get their own reply", async () => {
    const server = await lab.server({
      handlers: {
        forward: async (_from, [first]) => {
          const index = first?.[0] ?? 0;
          await new Promise((resolve) => setTimeout(resolve, index % 3));
          return { type: "taken", term, positions: [{ index: index as Index, term }] };
        },
      },
    });
    const { calls } = connected(server.url, { limits: { callConnectionsMax: 4 } });
    const numbers = Array.from({ length: 100 }, (_, i) => i);
    const replies = await Promise.all(
      numbers.map((i) => calls.forward(n2, [Uint8Array.of(i)], LONG_TIMEOUT_MS)),
    );
    const indexes = replies.map((r) => (r.type === "taken" ? r.positions[0]?.index : null));
    expect(indexes).toEqual(numbers);
  });

  test("forward throws if the batch has too many proposals", async () => {
    const server = await lab.server();
    const many = Array.from({ length: FORWARD_COUNT_MAX + 1 }, () => Uint8Array.of(1));
    await expect(connected(server.url).calls.forward(n2, many, LONG_TIMEOUT_MS)).rejects.toThrow(
      "too many",
    );
  });

  test.each([1, 3])("a reply with %i positions for two proposals is rejected", async (length) => {
    const positions = Array.from({ length }, () => ({ index: 1, term }));
    const server = await lab.server({
      handlers: { forward: () => ({ type: "taken", term, positions }) },
    });
    const error = await failure(connected(server.url).calls.forward(n2, put, LONG_TIMEOUT_MS));
    expect(error.sent).toBe(true);
  });
});

describe("a call fails with sent: false when", () => {
  test("the connection is refused", async () => {
    const { calls } = connected(await lab.deadUrl());
    expect(await failure(calls.forward(n2, put, LONG_TIMEOUT_MS))).toMatchObject({
      sent: false,
      peer: n2,
    });
  });

  test("the host name does not resolve", async () => {
    const { calls } = connected("http://no-such-host.invalid:5001");
    expect(await failure(calls.forward(n2, put, 5000))).toMatchObject({ sent: false });
  });

  test("no address is known", async () => {
    const { calls } = connected(await lab.deadUrl());
    expect(await failure(calls.forward("n9" as NodeId, put, LONG_TIMEOUT_MS))).toMatchObject({
      sent: false,
    });
  });

  test("the transport is closed", async () => {
    const server = await lab.server();
    const transport = connected(server.url);
    await transport.close();
    expect(
      await failure(transport.calls.readIndex(n2, { mayLease: false }, LONG_TIMEOUT_MS)),
    ).toMatchObject({
      sent: false,
    });
  });

  test("the peer refuses this node", async () => {
    const server = await lab.server({ admission: { admit: () => "no" } });
    const error = await failure(connected(server.url).calls.forward(n2, put, LONG_TIMEOUT_MS));
    expect(error).toMatchObject({ sent: false, refusal: "WRONG_INCARNATION" });
    expect(error.message).toBe("n2: knows n1 with another data directory");
  });

  test("the peer does not know the path", async () => {
    const old = await lab.raw((socket) => {
      socket.on("data", () => socket.write("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n"));
    });
    const error = await failure(connected(old.url).calls.forward(n2, put, LONG_TIMEOUT_MS));
    expect(error).toMatchObject({ sent: false, refusal: null });
  });

  test("it times out in the queue, and the connection stays usable", async () => {
    let answer = (): void => {};
    let asked = 0;
    const server = await lab.server({
      handlers: {
        readIndex: async () => {
          asked += 1;
          await new Promise<void>((resolve) => {
            answer = resolve;
          });
          return { type: "confirmed", term, index: 12 as Index, byLease: false };
        },
      },
    });
    let connections = 0;
    server.app.server.on("connection", () => {
      connections += 1;
    });
    const { calls } = connected(server.url, { limits: { callConnectionsMax: 1 } });
    const first = calls.readIndex(n2, { mayLease: false }, 10_000);
    await until("the first call is in flight", () => asked === 1);
    expect(await failure(calls.forward(n2, put, 20))).toMatchObject({ sent: false });
    answer();
    expect(await first).toMatchObject({ type: "confirmed" });
    expect(await calls.forward(n2, put, LONG_TIMEOUT_MS)).toMatchObject({ type: "taken" });
    expect(server.posts).toBe(2);
    expect(connections).toBe(1);
  });
});

describe("a call fails with sent: true when", () => {
  test("the connection was cut after the request was sent", async () => {
    const server = await lab.raw((socket) => socket.once("data", () => socket.destroy()));
    const error = await failure(connected(server.url).calls.forward(n2, put, LONG_TIMEOUT_MS));
    expect(error).toMatchObject({ sent: true, refusal: null });
  });

  test("the connection was cut in the middle of a large request", async () => {
    const server = await lab.raw((socket) => socket.once("data", () => socket.resetAndDestroy()));
    const large = [new Uint8Array(8 * 1024 * 1024)];
    const error = await failure(connected(server.url).calls.forward(n2, large, LONG_TIMEOUT_MS));
    expect(error.sent).toBe(true);
  });

  test("the response was truncated", async () => {
    const server = await lab.raw((socket) => {
      socket.once("data", () => socket.end("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nabc"));
    });
    expect(
      await failure(connected(server.url).calls.forward(n2, put, LONG_TIMEOUT_MS)),
    ).toMatchObject({
      sent: true,
    });
  });

  test("the response timed out", async () => {
    const server = await lab.hung();
    const timers = vi.spyOn(globalThis, "setTimeout");
    onTestFinished(() => timers.mockRestore());
    const error = failure(connected(server.url).calls.forward(n2, put, 50_000));
    // A short timeout could expire before the request is sent.
    await until("the request is sent", () => (server.sockets[0]?.bytesRead ?? 0) > 0);
    const [expire] = must(
      timers.mock.calls.find(([, ms]) => ms === 50_000),
      "a deadline",
    );
    expire();
    expect(await error).toMatchObject({ sent: true, message: "n2: no response within 50000 ms" });
  });

  test.each([
    ["is malformed", "HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nabc"],
    ["is a 500", "HTTP/1.1 500 Oops\r\ncontent-length: 0\r\n\r\n"],
    [
      "is a redirect",
      "HTTP/1.1 307 Go\r\nlocation: http://127.0.0.1:1/\r\ncontent-length: 0\r\n\r\n",
    ],
    ["is not HTTP", "hello\r\n\r\n"],
  ])("the response %s", async (_what, answer) => {
    const server = await lab.raw((socket) => socket.once("data", () => socket.write(answer)));
    const error = await failure(connected(server.url).calls.forward(n2, put, LONG_TIMEOUT_MS));
    expect(error).toMatchObject({ sent: true, refusal: null });
  });

  test("the transport closes while it is in flight", async () => {
    const server = await lab.hung();
    const transport = connected(server.url);
    const call = failure(transport.calls.forward(n2, put, 10_000));
    await until("the request is sent", () => (server.sockets[0]?.bytesRead ?? 0) > 0);
    await transport.close();
    expect(await call).toMatchObject({ sent: true });
  });
});

describe("a call is never sent twice", () => {
  const ok = "HTTP/1.1 204 No Content\r\n\r\n";

  test("when a keep-alive connection is reset during the second request", async () => {
    let requests = 0;
    const server = await lab.raw((socket) => {
      countRequests(socket, (nth) => {
        requests += 1;
        if (nth === 1) socket.write(ok);
        else socket.resetAndDestroy();
      });
    });
    const { calls } = connected(server.url);
    for (let call = 1; call <= 6; call++) {
      // An empty response is invalid, so every call fails.
      await failure(calls.forward(n2, put, LONG_TIMEOUT_MS));
      expect(requests).toBe(call);
    }
    expect(server.sockets).toHaveLength(3);
  });

  test("when the server closes each connection after its response", async () => {
    let requests = 0;
    const server = await lab.raw((socket) => {
      countRequests(socket, () => {
        requests += 1;
        socket.write(ok);
        setImmediate(() => socket.destroy());
      });
    });
    const { calls } = connected(server.url, { limits: { callConnectionsMax: 1 } });
    for (let call = 1; call <= 50; call++) {
      const before = requests;
      const { sent, message } = await failure(calls.forward(n2, put, LONG_TIMEOUT_MS));
      expect(requests - before).toBeLessThanOrEqual(1);
      if (requests > before) expect({ sent, message }).toMatchObject({ sent: true });
    }
    expect(requests).toBeGreaterThan(10);
  });

  test("when connections are reset under many concurrent calls", async () => {
    const seen = new Map<string, number>();
    let n = 0;
    const server = await lab.raw((socket) => {
      socket.on("data", (bytes) => {
        for (const [id = ""] of bytes.toString("latin1").matchAll(/call-\d+!/g)) {
          seen.set(id, (seen.get(id) ?? 0) + 1);
        }
        n += 1;
        if (n % 3 === 0) socket.resetAndDestroy();
        else socket.write(ok);
      });
    });
    const { calls } = connected(server.url, { limits: { callConnectionsMax: 3 } });
    const ids = Array.from({ length: 200 }, (_, i) => `call-${i}!`);
    const sent = await Promise.all(
      ids.map(
        async (id) => (await failure(calls.forward(n2, [Buffer.from(id)], LONG_TIMEOUT_MS))).sent,
      ),
    );
    for (const [i, id] of ids.entries()) {
      expect(seen.get(id) ?? 0).toBeLessThanOrEqual(1);
      if (sent[i] === false) expect(seen.has(id)).toBe(false);
    }
    expect(seen.size).toBeGreaterThan(100);
  });
});
