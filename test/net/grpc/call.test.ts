/** gRPC on the HTTP/2 state machine, with a method that records what it gets. */
import type { Socket } from "node:net";
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import type { RpcCaller, RpcTransport } from "../../../src/net/grpc/rpc.ts";
import { GrpcServer } from "../../../src/net/grpc/server.ts";
import { Code, RpcError } from "../../../src/net/grpc/status.ts";
import { WindowBudget } from "../../../src/net/http2/receive-windows.ts";
import { HpackDecoder } from "../../../src/net/http2/hpack.ts";
import { Flag, FrameType, Setting } from "../../../src/net/http2/protocol.ts";
import { RequestStats } from "../../../src/lib/request-stats.ts";
import { piecePool } from "../../../src/net/request/response-stream.ts";
import {
  data,
  headers,
  type ReadFrame,
  requestBlock,
  setting,
  Wire,
  words,
} from "../http2/wire.ts";
import { frameOf } from "./frames.ts";

const MIB = 1024 * 1024;

function begin(metadata: Record<string, string> = {}, host = {}) {
  const call = {
    expect: vi.fn(),
    buffered: vi.fn(),
    received: vi.fn(),
    message: vi.fn(),
    endOfRequests: vi.fn(),
    sent: vi.fn(),
    fail: vi.fn(),
    close: vi.fn(),
  };
  const open = vi.fn((_caller: RpcCaller, _transport: RpcTransport) => call);
  const stats = new RequestStats();
  const methods = new Map([["/a.B/C", { service: "a.B", stats, open, hasRequestStream: true }]]);
  const server = new GrpcServer({
    methods,
    messageBytesMax: MIB,
    scheduler: { hasTime: () => true },
  });
  const wire = new Wire({}, server.accept({ remoteAddress: "10.0.0.1" } as Socket), host);
  wire.send(headers(1, requestBlock({ ":path": "/a.B/C", ...metadata })));
  const [caller, transport] = (open.mock.calls[0] ?? []) as [RpcCaller, RpcTransport];
  return { wire, call, caller, transport };
}

function fieldsIn(frames: readonly ReadFrame[]): Record<string, string> {
  const blocks = frames.filter(({ type }) => type === FrameType.headers);
  const fields = new HpackDecoder(MIB).decode(Buffer.concat(blocks.map(({ payload }) => payload)));
  return Object.fromEntries(fields?.map(({ name, value }) => [name, value]) ?? []);
}

test("messages are reassembled across any frame boundaries", async () => {
  const sizes = fc.array(fc.constantFrom(0, 1, 300, 20_000), { maxLength: 5 });
  const cuts = fc.array(fc.constantFrom(1, 4, 7, 16_384), { minLength: 1 });
  await fc.assert(
    fc.property(sizes, cuts, (sizes, cuts) => {
      const { wire, call } = begin();
      const messages = sizes.map((size, at) => Buffer.alloc(size, `message ${at}`));
      let rest = Buffer.concat(messages.map((message) => frameOf(message)));
      for (let at = 0; rest.length > 0; at++) {
        const part = rest.subarray(0, cuts[at] ?? 16_384);
        wire.send(data(1, part));
        rest = rest.subarray(part.length);
      }
      wire.send(data(1, rest, Flag.endStream));
      const found = call.message.mock.calls.map(([bytes], at) => messages[at]?.equals(bytes));
      expect(found).toEqual(messages.map(() => true));
      expect(call.buffered.mock.lastCall?.[0] ?? 0).toBe(0);
      expect(call.endOfRequests).toHaveBeenCalledOnce();
    }),
  );
});

test("the window opens for a large message only when its memory is reserved", () => {
  const { wire, call, transport } = begin();
  call.expect.mockImplementation(() => transport.pause());
  const frame = frameOf(Buffer.alloc(MIB));
  const parts = [0, 1, 2].map((at) => data(1, frame.subarray(16_000 * at, 16_000 * (at + 1))));
  expect(wire.exchange(...parts)).toEqual([]);
  expect(call.expect).toHaveBeenCalledExactlyOnceWith(MIB);
  expect(call.buffered.mock.lastCall?.[0]).toSatisfy((bytes) => bytes >= 47_995 && bytes < MIB / 8);
  transport.resume();
  const updates = wire.exchange().map(({ payload }) => payload.readUInt32BE());
  expect(updates).toEqual([frame.length - 65_535]);
});

test("a paused stream buffers excess input without parsing or losing it", () => {
  const { wire, call, transport } = begin({}, { windowBudget: new WindowBudget(64 * MIB) });
  const numbers = Array.from({ length: 30_000 }, (_, at) => at);
  const all = Buffer.concat(numbers.map((number) => frameOf(words(number))));
  const received: number[] = [];
  call.message = (bytes) => {
    received.push(Buffer.from(bytes).readUInt32BE());
    transport.pause();
  };
  for (let at = 0; at < all.length; at += 10_000) wire.send(data(1, all.subarray(at, at + 10_000)));
  wire.send(data(1, Buffer.alloc(0), Flag.endStream));
  expect(received.length).toBeLessThan(65_536 / 9);
  expect(call.buffered.mock.lastCall?.[0]).toBeGreaterThan(all.length - 65_536);
  for (let round = 0; round < 20 && received.length < numbers.length; round++) {
    expect(call.endOfRequests).not.toHaveBeenCalled();
    transport.resume();
  }
  expect(received).toEqual(numbers);
  expect(call.endOfRequests).toHaveBeenCalledOnce();
  expect(call.buffered.mock.lastCall?.[0]).toBe(0);
});

test("a small message does not retain the surrounding input buffer", () => {
  const { wire, call } = begin();
  wire.send(data(1, frameOf(Buffer.alloc(10))), { type: 99, payload: Buffer.alloc(16_000) });
  expect(call.message.mock.lastCall?.[0].buffer.byteLength).toBe(10);
});

test("an oversized message is refused based on its length prefix", () => {
  const { wire, call } = begin();
  wire.send(data(1, frameOf(Buffer.alloc(MIB + 1)).subarray(0, 5)));
  expect(call.fail.mock.lastCall?.[0].code).toBe(Code.resourceExhausted);
  expect(call.expect).not.toHaveBeenCalled();
});

test("a client that does not read is aborted with the retryable status UNAVAILABLE", async () => {
  const { wire, call, transport } = begin();
  wire.exchange(setting(Setting.initialWindowSize, 0));
  transport.beginMessage(100);
  transport.write(Buffer.alloc(100));
  transport.end(null);
  transport.abort();
  expect(fieldsIn(wire.exchange())).toMatchObject({ "grpc-status": String(Code.unavailable) });
  await Promise.resolve();
  expect(call.close).toHaveBeenCalledOnce();
});

test("request metadata is passed to the method handler", () => {
  const { caller } = begin({ token: "t", "grpc-timeout": "1500000u", hasleader: "true" });
  expect(caller).toMatchObject({
    client: "10.0.0.1",
    token: "t",
    timeoutMs: 1_500,
    needsLeader: true,
  });
});

test("any status message survives percent-encoding", () => {
  const { wire, transport } = begin();
  const message = " 100% é\r\n ";
  transport.end(new RpcError(Code.unknown, message));
  const text = fieldsIn(wire.exchange())["grpc-message"] ?? "";
  expect([text.trim(), decodeURIComponent(text)]).toEqual([text, message]);
});

test.each([
  [{ ":path": "/a.B/D" }, "unknown method D for service a.B"],
  [{ ":path": "/x.Y/C" }, "unknown service x.Y"],
  [{ "grpc-encoding": "zstd" }, 'grpc: Decompressor is not installed for grpc-encoding "zstd"'],
  // With HPACK, a few bytes can repeat a long field, so errors must not echo it in full.
  [{ ":path": `/${"\xff".repeat(3_000)}` }, `unknown service ${"?".repeat(128)}`],
  [{ ":path": `/a.B/${"D".repeat(3_000)}` }, `unknown method ${"D".repeat(128)} for service a.B`],
  [{ "grpc-encoding": "z".repeat(3_000) }, expect.stringMatching(/ "z{128}"$/)],
])("an unknown method or encoding fails with UNIMPLEMENTED (%#)", (metadata, message) => {
  const expected = { ":status": "200", "grpc-status": "12", "grpc-message": message };
  expect(fieldsIn(begin(metadata).wire.exchange())).toMatchObject(expected);
});

/** Whether the pool hands out the buffer of this piece again. */
function isReused(piece: Uint8Array): boolean {
  const next = piecePool.take();
  return next.buffer === piece.buffer;
}

test("a pooled buffer is reused only after the socket has written all of it", () => {
  const { wire, transport } = begin();
  const piece = piecePool.take().subarray(0, 100_000);
  transport.beginMessage(piece.length);
  transport.write(piece);
  transport.end(null);
  wire.exchange(setting(Setting.initialWindowSize, MIB));
  expect(isReused(piece)).toBe(false);
  wire.send({ type: FrameType.windowUpdate, payload: words(MIB) });
  wire.connection.takeOutput();
  expect(isReused(piece)).toBe(false);
  wire.connection.written();
  expect(isReused(piece)).toBe(true);
});

test("an aborted call's pooled buffer is not reused, as the socket may still hold it", () => {
  const { wire, transport } = begin();
  const piece = piecePool.take();
  transport.beginMessage(piece.length);
  transport.write(piece);
  expect(wire.connection.takeOutput().some(({ buffer }) => buffer === piece.buffer)).toBe(true);
  transport.abort();
  expect(isReused(piece)).toBe(false);
});
