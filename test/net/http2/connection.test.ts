/** The HTTP/2 state machine, frame by frame and on a simulated clock. */
import { describe, expect, test, vi } from "vitest";
import { Connection } from "../../../src/net/http2/connection.ts";
import { encodeFields } from "../../../src/net/http2/hpack.ts";
import { Flag, FrameType, Setting, UINT31_MAX } from "../../../src/net/http2/protocol.ts";
import {
  cancel,
  data,
  errorsIn,
  type Frame,
  headers,
  LIMITS,
  OK,
  PING,
  type ReadFrame,
  requestBlock,
  setting,
  windowUpdate,
  Wire,
  words,
} from "./wire.ts";

const bytes = (length: number) => Buffer.alloc(length);
const ofType = (frames: ReadFrame[], type: number) => frames.filter((each) => each.type === type);
const sizesOf = (frames: ReadFrame[]) =>
  ofType(frames, FrameType.data).map(({ stream, payload }) => `${stream}: ${payload.length}`);
const WIDE = [setting(Setting.initialWindowSize, 2 ** 30), windowUpdate(0, 2 ** 30)];

describe("output", () => {
  test("small responses of several streams share one buffer, with one DATA frame each", () => {
    const wire = new Wire();
    for (const id of [1, 3, 5]) {
      const stream = wire.respond(id);
      stream.write(bytes(5));
      stream.write(bytes(10));
      stream.end();
    }
    const pieces = wire.connection.takeOutput();
    expect(pieces.map(({ length }) => length)).toEqual([3 * (9 + OK.length + 9 + 15)]);
    expect(wire.closedCount).toBe(3);
  });

  test("a large payload is not copied, and counts as sent only when it is written", () => {
    const wire = new Wire();
    const [payload, onSent] = [bytes(32_768), vi.fn()];
    wire.respond(1).write(payload, onSent);
    const shared = wire.connection.takeOutput().filter(({ buffer }) => buffer === payload.buffer);
    expect(shared).toHaveLength(2);
    expect(onSent).not.toHaveBeenCalled();
    wire.connection.written();
    expect(onSent).toHaveBeenCalledOnce();
  });

  test("streams send round-robin, even when the connection window opens frame by frame", () => {
    const wire = new Wire();
    wire.send(setting(Setting.initialWindowSize, 2 ** 30));
    for (const id of [1, 3]) wire.respond(id).write(bytes(1_000_000));
    expect(sizesOf(wire.exchange())).toEqual(["1: 16384", "3: 16384", "1: 16384", "3: 16383"]);
    wire.respond(5).write(bytes(10));
    const later = [0, 1, 2].flatMap(() => sizesOf(wire.exchange(windowUpdate(0, 16_384))));
    expect(later).toEqual(["1: 16384", "3: 16384", "5: 10", "1: 16374"]);
  });

  test("a stream blocked by flow control does not block others, and resumes on SETTINGS", () => {
    const wire = new Wire();
    wire.send(setting(Setting.initialWindowSize, 10));
    wire.respond(1).write(bytes(100));
    expect(sizesOf(wire.exchange())).toEqual(["1: 10"]);
    wire.respond(3).write(bytes(10));
    expect(sizesOf(wire.exchange())).toEqual(["3: 10"]);
    const negative = [setting(Setting.initialWindowSize, 0), windowUpdate(1, 10)];
    expect(sizesOf(wire.exchange(...negative))).toEqual([]);
    expect(sizesOf(wire.exchange(setting(Setting.initialWindowSize, 30)))).toEqual(["1: 30"]);
  });

  test("discarded data is released, and trailers are sent even with a zero window", () => {
    const wire = new Wire();
    const onSent = vi.fn();
    wire.exchange(setting(Setting.initialWindowSize, 0));
    const stream = wire.respond(1, 0);
    stream.write(bytes(100), onSent);
    stream.end();
    stream.discard();
    stream.end(encodeFields([["grpc-status", "14"]]));
    const frames = wire.exchange();
    expect(frames.map(({ type, flags }) => `${type}/${flags}`)).toEqual(["1/4", "1/5", "8/0"]);
    expect([onSent.mock.calls.length, wire.closedCount]).toEqual([1, 1]);
  });

  test("after an early response, request data is discarded, and the stream is later reset", () => {
    const wire = new Wire();
    for (const id of [1, 3]) wire.respond(id, 0).end();
    const upload = Array<Frame>(20).fill(data(1, bytes(16_000)));
    expect(errorsIn(wire.exchange(...upload, data(3, bytes(1), Flag.endStream)))).toEqual([]);
    wire.advance(2);
    expect(errorsIn(wire.exchange(...upload))).toEqual(["reset 1: 0"]);
    expect(wire.closedCount).toBe(2);
  });

  test("only PING acknowledgements are flushed lazily", () => {
    const wire = new Wire();
    wire.send(PING);
    expect(wire.flushRequests.at(-1)).toBe("lazily");
    wire.send({ type: FrameType.settings });
    expect(wire.flushRequests.at(-1)).toBe("now");
  });
});

describe("input", () => {
  test("a stream's window opens only when the application opens it", () => {
    const wire = new Wire();
    const stream = wire.respond(1, 0);
    const updates = (...frames: Frame[]) =>
      ofType(wire.exchange(...frames), FrameType.windowUpdate).map((each) => each.payload);
    expect(updates(data(1, bytes(16_000)))).toEqual([]);
    stream.openWindow();
    expect(updates(data(1, bytes(16_000)), data(1, bytes(16_000)))).toEqual([]);
    stream.openWindow();
    stream.openWindow(70_000);
    expect(updates()).toEqual([words(48_000), words(70_000 - 65_535)]);
    const tooMuch = Array<Frame>(5).fill(data(1, bytes(16_000)));
    expect(errorsIn(wire.exchange(...tooMuch))).toEqual(["reset 1: 3"]);
  });

  test("the nonstandard :authority of etcdctl 3.4 is accepted", () => {
    const heads = [];
    const wire = new Wire({}, ({ head }) => void heads.push(head));
    const authority = "#initially=[http://127.0.0.1:2379;http://127.0.0.1:22379]";
    wire.send(headers(1, requestBlock({ ":authority": authority })));
    expect(heads).toMatchObject([{ authority }]);
  });

  test("an open stream does not keep its headers", () => {
    const wire = new Wire();
    wire.send(headers(1, requestBlock({ "x-large": "kept".repeat(1_000) })));
    expect(wire.streams).toMatchObject([{ isClosed: false, head: { fields: [] } }]);
  });

  test.each<[string, Record<string, string>]>([
    ["an upper-case header name", { Token: "x" }],
    ["a line break in a value", { x: "a\r\nhost: b" }],
    ["an HTTP/1 connection header", { "transfer-encoding": "chunked" }],
    ["a pseudo-header after a regular one", { x: "y", ":status": "200" }],
    ["an empty path", { ":path": "" }],
    ["an invalid content-length", { "content-length": "-1" }],
    ["less data than its content-length", { "content-length": "4" }],
    ["more data than its content-length", { "content-length": "2" }],
  ])("a request with %s is reset", (_what, fields) => {
    const frames = [headers(1, requestBlock(fields)), data(1, bytes(3), Flag.endStream)];
    expect(errorsIn(new Wire().exchange(...frames))).toEqual(["reset 1: 1"]);
  });

  test.each<[string, Frame[], string]>([
    ["an even stream id", [headers(2)], "0: 1"],
    ["data for an idle stream", [data(1, bytes(1))], "0: 1"],
    ["a decreasing stream id", [headers(3), headers(1)], "3: 5"],
    ["a frame inside a header block", [{ ...headers(1), flags: 0 }, PING], "0: 1"],
    ["a frame above the limit", [headers(1), data(1, bytes(16_385))], "1: 6"],
    ["too much padding", [headers(1), data(1, Buffer.of(1), Flag.padded)], "1: 1"],
    ["a window that overflows", [windowUpdate(0, UINT31_MAX)], "0: 3"],
    ["PUSH_PROMISE", [{ type: FrameType.pushPromise, stream: 1, payload: words(2) }], "0: 1"],
  ])("%s ends the connection", (_what, frames, error) => {
    const wire = new Wire();
    expect(errorsIn(wire.exchange(...frames))).toEqual([`goaway ${error}`]);
    expect([wire.connection.isFinished, wire.closedCount]).toEqual([true, wire.streams.length]);
  });
});

describe("bounds", () => {
  const begun = { ...headers(1), flags: 0 };
  const idOf = (at: number) => 2 * at + 1;
  test.each<[string, (at: number) => Frame[]]>([
    ["rapid resets", (at) => [headers(idOf(at)), cancel(idOf(at))]],
    ["frames that provoke resets", (at) => [headers(idOf(at)), windowUpdate(idOf(at), 0)]],
    ["empty CONTINUATION", (at) => [at === 0 ? begun : { type: 9, stream: 1 }]],
    ["full CONTINUATION", (at) => [at === 0 ? begun : { type: 9, stream: 1, payload: bytes(99) }]],
    ["PING", () => [PING]],
    ["SETTINGS", () => [{ type: FrameType.settings }]],
    ["PRIORITY", () => [{ type: FrameType.priority, stream: 1, payload: bytes(5) }]],
    ["empty DATA", (at) => [at === 0 ? headers(1) : data(1, bytes(0))]],
    ["unknown frames", () => [{ type: 99 }]],
  ])("a flood of %s ends the connection", (_what, framesOf) => {
    const wire = new Wire();
    wire.send(...Array.from({ length: 10_002 }, (_, at) => framesOf(at)).flat());
    expect(errorsIn(wire.exchange()).at(-1)).toMatch(/^goaway \d+: 11$/);
  });

  test("a client that sends one-byte window updates is disconnected", () => {
    const wire = new Wire();
    wire.send(setting(Setting.initialWindowSize, 0));
    wire.respond(1).write(bytes(100_000));
    let rounds = 0;
    for (; !wire.connection.isFinished && rounds < 20_000; rounds++)
      wire.exchange(windowUpdate(1, 1));
    expect(rounds).toBeLessThanOrEqual(10_002);
  });

  test("a client may cancel all its running streams at once, and ping after each response", () => {
    const wire = new Wire();
    const ids = Array.from({ length: 12_000 }, (_, at) => idOf(at));
    for (const id of ids) {
      wire.respond(id);
      wire.send(PING, windowUpdate(0, 5));
    }
    wire.exchange();
    expect(errorsIn(wire.exchange(...ids.map(cancel)))).toEqual([]);
    expect(wire.closedCount).toBe(ids.length);
  });

  test("a client may repeatedly cancel all its pending streams at once", () => {
    const wire = new Wire();
    for (const round of [0, 1, 2]) {
      const ids = Array.from({ length: 20_000 }, (_, at) => idOf(20_000 * round + at));
      wire.send(...ids.map((id) => headers(id)));
      if (round > 0) wire.advance(2);
      expect(errorsIn(wire.exchange(...ids.map(cancel)))).toEqual([]);
    }
    expect(wire.closedCount).toBe(60_000);
  });

  test("a flood of resets in large batches ends the connection", () => {
    const wire = new Wire();
    for (let round = 0; round < 4; round++) {
      const ids = Array.from({ length: 5_000 }, (_, at) => idOf(5_000 * round + at));
      wire.send(...ids.map((id) => headers(id)), ...ids.map(cancel));
    }
    expect(errorsIn(wire.exchange()).at(-1)).toMatch(/^goaway \d+: 11$/);
  });

  test("the flood guard's token bucket refills over time", () => {
    const wire = new Wire();
    for (let round = 0; round < 3; round++) {
      expect(errorsIn(wire.exchange(...Array<Frame>(5_000).fill(PING)))).toEqual([]);
      wire.advance(5);
    }
  });

  test("an HPACK bomb or an excess stream resets only that stream", () => {
    const wire = new Wire({ streamsMax: 1 });
    const field = Buffer.concat([Buffer.of(0x40, 1, 120, 100), Buffer.alloc(100, "x")]);
    const bomb = Buffer.concat([requestBlock(), field, Buffer.alloc(10_000, 0x80 | 62)]);
    const output = wire.exchange(headers(1, bomb), headers(3), headers(5));
    expect(errorsIn(output)).toEqual(["reset 1: 11", "reset 5: 7"]);
    expect(wire.streams).toHaveLength(1);
  });

  test("a stalled stream is reset with INTERNAL_ERROR, which clients retry", () => {
    const wire = new Wire();
    wire.send(setting(Setting.initialWindowSize, 0));
    for (const id of [1, 3]) wire.respond(id).write(bytes(10_000));
    wire.exchange();
    wire.advance(15);
    wire.exchange(windowUpdate(3, 2_000));
    wire.advance(15);
    expect(errorsIn(wire.exchange())).toEqual(["reset 1: 2"]);
  });

  test("a client that does not read is disconnected, and its data is released", () => {
    const wire = new Wire();
    const onSent = vi.fn();
    wire.send(...WIDE);
    for (const id of [1, 3]) wire.respond(id).write(bytes(id * 100_000), onSent);
    wire.connection.takeOutput();
    wire.advance(21);
    expect(wire.connection.isFinished).toBe(true);
    wire.connection.destroy();
    expect([onSent.mock.calls.length, wire.closedCount]).toEqual([2, 2]);
  });

  test("a late preface or header block times out, not counting pauses of this process", () => {
    const silent = new Connection({ onStream() {}, onOutput() {} }, LIMITS, 0);
    silent.tick(1_000_000);
    expect(silent.isFinished).toBe(false);
    for (let second = 1; second <= 10; second++) silent.tick(1_000_000 + 1_000 * second);
    expect(silent.isFinished).toBe(true);
    const wire = new Wire();
    wire.send(begun);
    wire.advance(11);
    expect(errorsIn(wire.exchange())).toEqual(["goaway 0: 1"]);
  });

  test("an idle connection is shut down, unless it has an open stream", () => {
    const [idle, quiet] = [new Wire(), new Wire()];
    quiet.respond(1);
    for (const wire of [idle, quiet]) wire.advance(63);
    expect([idle.connection.isFinished, quiet.connection.isFinished]).toEqual([true, false]);
  });
});

test("a shutdown serves in-flight requests, and ignores later ones", () => {
  const wire = new Wire();
  wire.connection.shutDown();
  const first = wire.exchange();
  expect(errorsIn(first)).toEqual([`goaway ${UINT31_MAX}: 0`]);
  const ack = { ...(ofType(first, FrameType.ping)[0] as Frame), flags: Flag.ack };
  const second = wire.exchange(
    headers(1, requestBlock(), Flag.endStream),
    ack,
    headers(3),
    data(3, bytes(1)),
  );
  expect(errorsIn(second)).toEqual(["goaway 1: 0"]);
  expect([wire.streams.length, wire.connection.isFinished]).toEqual([1, false]);
  wire.streams[0]?.end(OK);
  expect(wire.connection.isFinished).toBe(true);
});
