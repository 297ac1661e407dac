/** A snapshot transfer either delivers the complete file or fails, under any fault. */
import { connect } from "node:net";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { ChunkReply } from "../../../src/net/peer/wire/call-schemas.ts";
import type { SnapshotChunk } from "../../../src/core/driver/incoming-snapshot.ts";
import { Backoff } from "../../../src/net/peer/sending/backoff.ts";
import { PeerLink } from "../../../src/net/peer/sending/peer-link.ts";
import { n2 } from "./arbitrary.ts";
import { until } from "../../support/until.ts";
import { Lab, LONG_TIMEOUT_MS, type RawServer, type RunningServer } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const CHUNK = 1000;
const file = Uint8Array.from({ length: 25_500 }, (_, i) => (i * 31) ^ (i >> 7));
const snapshot = { name: "12-7.snap", bytes: file.length, term: 7 };

/** Stores the chunks that it receives, and requests the next offset. */
class Receiver {
  readonly chunks: SnapshotChunk[] = [];
  readonly file: number[] = [];
  /** Called before each chunk is handled. A non-null result replaces the reply. */
  before: (nth: number) => ChunkReply | null = () => null;

  readonly snapshot = (_from: NodeId, chunk: SnapshotChunk): Promise<ChunkReply> => {
    this.chunks.push(chunk);
    const reply = this.before(this.chunks.length);
    if (reply !== null) return Promise.resolve(reply);
    if (chunk.offset === this.file.length) this.file.push(...chunk.data);
    return Promise.resolve({ type: "want", offset: this.file.length });
  };
}

function sender(url: string, limits = {}) {
  const reads: number[] = [];
  const { transport, onSnapshotProblem } = lab.transport({
    limits: { snapshotChunkBytesMax: CHUNK, snapshotProgressTimeoutMs: LONG_TIMEOUT_MS, ...limits },
    readAt: (_name, { offset, length }, done) => {
      reads.push(offset);
      setImmediate(() => done(file.subarray(offset, offset + length)));
    },
  });
  transport.setPeers(new Map([[n2, url]]));
  const send = (what = snapshot) => {
    const done = vi.fn<(ok: boolean) => void>();
    transport.sendSnapshot(n2, what, done);
    return done;
  };
  return { transport, send, reads, onSnapshotProblem };
}

async function ended(done: ReturnType<ReturnType<typeof sender>["send"]>): Promise<unknown> {
  await until("the transfer has ended", () => done.mock.calls.length > 0);
  return done.mock.calls;
}

/** Stops the clock that measures a transfer's progress. Returns a function that advances it. */
function stopClock(): (ms: number) => void {
  const now = vi.spyOn(performance, "now").mockReturnValue(performance.now());
  onTestFinished(() => now.mockRestore());
  return (ms) => void now.mockReturnValue(performance.now() + ms);
}

/** A proxy to the server. `tamper` may modify the request bytes. */
function proxy(server: RunningServer, tamper: (bytes: Buffer) => Buffer): Promise<RawServer> {
  return lab.raw((socket) => {
    const onward = connect(server.port, "127.0.0.1");
    socket.on("data", (bytes) => onward.write(tamper(Buffer.from(bytes))));
    socket.on("close", () => onward.destroy());
    onward.on("data", (bytes) => socket.write(bytes));
    onward.on("close", () => socket.destroy());
    onward.on("error", () => socket.destroy());
  });
}

test("a file arrives complete and in order, with its metadata", async () => {
  const receiver = new Receiver();
  const server = await lab.server({ handlers: receiver });
  expect(await ended(sender(server.url).send())).toEqual([[true]]);
  expect(receiver.file).toEqual([...file]);
  expect(receiver.chunks).toHaveLength(26);
  expect(receiver.chunks[25]).toMatchObject({ ...snapshot, offset: 25_000 });
});

test("chunks have the protocol's maximum size", async () => {
  const big = new Uint8Array(2.5 * 1024 * 1024).fill(3);
  const sizes: number[] = [];
  const server = await lab.server({
    handlers: {
      snapshot: (_from, { offset, data }) => {
        sizes.push(data.length);
        return Promise.resolve({ type: "want", offset: offset + data.length });
      },
    },
  });
  const { transport } = lab.transport({
    limits: { snapshotChunkBytesMax: 1e9 },
    readAt: (_name, { offset, length }, done) => done(big.subarray(offset, offset + length)),
  });
  transport.setPeers(new Map([[n2, server.url]]));
  const done = vi.fn<(ok: boolean) => void>();
  transport.sendSnapshot(n2, { ...snapshot, bytes: big.length }, done);
  expect(await ended(done)).toEqual([[true]]);
  expect(sizes).toEqual([2 ** 20, 2 ** 20, 2 ** 19]);
});

describe("a snapshot transfer resumes and completes when", () => {
  test("the receiver already has part of the file", async () => {
    const receiver = new Receiver();
    receiver.file.push(...file.subarray(0, 20_000));
    const server = await lab.server({ handlers: receiver });
    expect(await ended(sender(server.url).send())).toEqual([[true]]);
    expect(receiver.file).toEqual([...file]);
    expect(receiver.chunks.map(({ offset }) => offset).slice(0, 3)).toEqual([0, 20_000, 21_000]);
  });

  test("the receiver restarts midway and loses its latest chunks", async () => {
    const receiver = new Receiver();
    const server = await lab.server({ handlers: receiver });
    let restarted: RunningServer | null = null;
    receiver.before = (nth) => {
      if (nth !== 10) return null;
      void server.app.close().then(async () => {
        receiver.file.length = 4000;
        restarted = await lab.server({ handlers: receiver, port: server.port });
      });
      return null;
    };
    expect(await ended(sender(server.url).send())).toEqual([[true]]);
    expect(restarted).not.toBeNull();
    expect(receiver.file).toEqual([...file]);
  });

  test("a chunk is damaged", async () => {
    const receiver = new Receiver();
    const server = await lab.server({ handlers: receiver });
    let requests = 0;
    const through = await proxy(server, (bytes) => {
      if (bytes.includes("POST ")) requests += 1;
      if (requests !== 3 || bytes.length < 300) return bytes;
      requests += 1; // Only once.
      return Buffer.from(bytes.with(bytes.length - 100, ~(bytes.at(-100) ?? 0) & 0xff));
    });
    expect(await ended(sender(through.url).send())).toEqual([[true]]);
    expect(receiver.file).toEqual([...file]);
    expect(server.posts).toBe(27);
    expect(receiver.chunks).toHaveLength(26);
  });

  test("a response is lost", async () => {
    const receiver = new Receiver();
    const server = await lab.server({ handlers: receiver });
    receiver.before = (nth) => {
      if (nth === 5) server.app.server.closeAllConnections();
      return null;
    };
    expect(await ended(sender(server.url).send())).toEqual([[true]]);
    expect(receiver.file).toEqual([...file]);
    expect(receiver.chunks.map(({ offset }) => offset).slice(3, 7)).toEqual([
      3000, 4000, 4000, 5000,
    ]);
  });

  test("the receiver starts late", async () => {
    const url = await lab.deadUrl();
    const done = sender(url).send();
    const receiver = new Receiver();
    await lab.server({ handlers: receiver, port: Number(new URL(url).port) });
    expect(await ended(done)).toEqual([[true]]);
  });
});

describe("a snapshot transfer without progress", () => {
  test.each(["stale_term", "not_wanted"] as const)(
    "fails when the receiver refuses it with %s",
    async (reason) => {
      const receiver = new Receiver();
      receiver.before = (nth) => (nth === 3 ? { type: "refused", reason } : null);
      const server = await lab.server({ handlers: receiver });
      expect(await ended(sender(server.url).send())).toEqual([[false]]);
      expect(receiver.chunks).toHaveLength(3);
    },
  );

  test("fails only after a backoff when the receiver has no space", async () => {
    const backoff = Promise.withResolvers<void>();
    const wait = vi.spyOn(Backoff.prototype, "wait").mockReturnValue(backoff.promise);
    onTestFinished(() => wait.mockRestore());
    const receiver = new Receiver();
    receiver.before = () => ({ type: "refused", reason: "no_space" });
    const { send, onSnapshotProblem } = sender((await lab.server({ handlers: receiver })).url);
    const done = send();
    await until("the refusal arrives", () => wait.mock.calls.length + done.mock.calls.length > 0);
    expect(onSnapshotProblem).toHaveBeenCalledWith(expect.stringMatching(/^n2: .* no space/));
    expect(done).not.toHaveBeenCalled();
    backoff.resolve();
    expect(await ended(done)).toEqual([[false]]);
  });

  test("fails when the receiver stalls", async () => {
    const hung = await lab.hung();
    const advance = stopClock();
    const call = vi.spyOn(PeerLink.prototype, "call");
    onTestFinished(() => call.mockRestore());
    const done = sender(hung.url, { snapshotProgressTimeoutMs: 300 }).send();
    await until("the first attempt has begun", () => call.mock.calls.length > 0);
    advance(250);
    await until("another connection is tried", () => hung.sockets.length > 1);
    expect(done).not.toHaveBeenCalled();
    // One attempt uses only part of the progress timeout.
    expect(call.mock.calls[0]?.[1].timeoutMs).toBeLessThanOrEqual(150);
    advance(51);
    expect(await ended(done)).toEqual([[false]]);
  });

  test("fails when the receiver is down", async () => {
    const done = sender(await lab.deadUrl(), { snapshotProgressTimeoutMs: 300 }).send();
    expect(await ended(done)).toEqual([[false]]);
  });

  test("fails when the receiver keeps restarting from the beginning", async () => {
    const receiver = new Receiver();
    receiver.before = (nth) => (nth % 3 === 0 ? { type: "want", offset: 0 } : null);
    const onSnapshotChunk = async (from: NodeId, chunk: SnapshotChunk): Promise<ChunkReply> => {
      const reply = await receiver.snapshot(from, chunk);
      if (reply.type === "want" && reply.offset === 0) receiver.file.length = 0;
      return reply;
    };
    const server = await lab.server({ handlers: { snapshot: onSnapshotChunk } });
    const { send, onSnapshotProblem } = sender(server.url);
    expect(await ended(send())).toEqual([[false]]);
    expect(receiver.chunks.length).toBeLessThan(50);
    expect(onSnapshotProblem).toHaveBeenCalledWith("n2: it keeps asking for the same data");
  });

  test("fails when the file is shorter than declared", async () => {
    const server = await lab.server({ handlers: new Receiver() });
    const done = sender(server.url).send({ ...snapshot, bytes: file.length + 1 });
    expect(await ended(done)).toEqual([[false]]);
    expect(server.posts).toBe(26); // No request follows the last available chunk.
  });

  test("is distinguished from a slow transfer, which has no time limit", async () => {
    const receiver = new Receiver();
    const advance = stopClock();
    receiver.before = () => {
      advance(LONG_TIMEOUT_MS / 4);
      return null;
    };
    const server = await lab.server({ handlers: receiver });
    const start = performance.now();
    expect(await ended(sender(server.url).send())).toEqual([[true]]);
    expect(performance.now() - start).toBeGreaterThan(6 * LONG_TIMEOUT_MS);
  });
});

describe("a snapshot transfer ends early", () => {
  test("when a newer snapshot replaces it", async () => {
    const receiver = new Receiver();
    const server = await lab.server({ handlers: receiver });
    const hung = await lab.hung();
    const { send, transport } = sender(hung.url);
    const first = send();
    await until("the first transfer is in flight", () => hung.sockets.length > 0);
    const second = send();
    expect(first.mock.calls).toEqual([[false]]);
    await until("the second transfer is in flight", () => hung.sockets.length > 1);
    transport.setPeers(new Map([[n2, server.url]]));
    expect(second.mock.calls).toEqual([[false]]);
    const third = send();
    expect(await ended(third)).toEqual([[true]]);
    expect(first).toHaveBeenCalledTimes(1);
    expect(second).toHaveBeenCalledTimes(1);
  });

  test("when the transport closes, even during a read", async () => {
    const done = vi.fn<(ok: boolean) => void>();
    const { transport } = lab.transport({ readAt: () => {} });
    transport.setPeers(new Map([[n2, await lab.deadUrl()]]));
    transport.sendSnapshot(n2, snapshot, done);
    await transport.close();
    expect(done.mock.calls).toEqual([[false]]);
  });

  test("when the peer is unknown", async () => {
    const done = vi.fn<(ok: boolean) => void>();
    lab.transport().transport.sendSnapshot(n2, snapshot, done);
    expect(done).not.toHaveBeenCalled();
    expect(await ended(done)).toEqual([[false]]);
  });
});

test("other calls succeed while a snapshot transfer hangs", async () => {
  const server = await lab.server({
    handlers: { snapshot: () => new Promise<ChunkReply>(() => {}) },
  });
  const { transport, send } = sender(server.url);
  const done = send();
  await until("a chunk is in flight", () => server.posts === 1);
  expect(await transport.calls.readIndex(n2, { mayLease: false }, LONG_TIMEOUT_MS)).toMatchObject({
    type: "confirmed",
  });
  expect(done).not.toHaveBeenCalled();
});
