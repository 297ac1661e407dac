/** The frame and HPACK decoders of the HTTP/2 transport. */
import { encodeFields, HpackDecoder } from "../../../src/net/http2/hpack.ts";
import {
  ConnectionError,
  Flag,
  FrameType,
  PREFACE,
  Setting,
} from "../../../src/net/http2/protocol.ts";
import { assert } from "../../../src/lib/assert.ts";
import { Echo } from "../../net/http2/echo.ts";
import {
  cancel,
  data,
  decodeFrames,
  encodeFrames,
  type Frame,
  headers,
  PING,
  requestBlock,
  setting,
  windowUpdate,
  words,
} from "../../net/http2/wire.ts";
import type { Mutator } from "./mutator.ts";
import { assertSame, type Target } from "./target.ts";

const LIST_BYTES_MAX = 1_000;
/** Header blocks that use Huffman codes, the dynamic table and table size updates. */
const BLOCKS = [
  requestBlock({ "content-length": "5", te: "trailers" }),
  Buffer.from("828684418cf1e3c2e5f23a6ba0ab90f4ff5886a8eb10649cbfbe", "hex"),
  Buffer.from("203f45828785408825a849e95ba97d7f8925a849e95bb8e8b4bfbe1001780179", "hex"),
];

const hpack: Target = {
  name: "http2 hpack",
  next: (mutator) => mutator.bytes(mutator.random.pick(BLOCKS), mutator.random.pick(BLOCKS)),
  run(input) {
    const decoder = new HpackDecoder(LIST_BYTES_MAX);
    try {
      // Decodes twice, so that the second pass uses the dynamic table entries of the first.
      decoder.decode(input);
      const fields = decoder.decode(input);
      if (fields === null) return false;
      assert(fields.reduce((sum, { bytes }) => sum + bytes, 0) <= LIST_BYTES_MAX, "list too large");
      const block = encodeFields(fields.map(({ name, value }) => [name, value] as const));
      assertSame(new HpackDecoder(LIST_BYTES_MAX).decode(block), fields, "header fields");
      return true;
    } catch (error) {
      if (error instanceof ConnectionError) return false;
      throw error;
    }
  },
};

/** The frames of one stream, with some for the connection between them. */
function framesOf({ random }: Mutator, stream: number): Frame[] {
  const block = random.pick(BLOCKS);
  const start = random.pick<Frame[]>([
    [headers(stream, block)],
    [headers(stream, Buffer.of(1, ...words(0), 9, ...block, 0), Flag.padded | Flag.priority)],
    [
      { type: FrameType.headers, stream, payload: block.subarray(0, 7) },
      { ...headers(stream, block.subarray(7)), type: FrameType.continuation },
    ],
  ]);
  const others = [
    data(stream, Buffer.from("hello")),
    data(stream, Buffer.of(2, 1, 0, 0), Flag.padded),
    data(stream, Buffer.from("world"), Flag.endStream),
    headers(stream, encodeFields([["x", "y"]]), Flag.endStream),
    cancel(stream),
    windowUpdate(random.pick([0, stream]), random.pick([1, 3, 2 ** 30])),
    setting(random.pick([Setting.initialWindowSize, Setting.headerTableSize]), random.below(9)),
    { type: FrameType.priority, stream, payload: Buffer.alloc(5) },
    { type: FrameType.goAway, payload: words(0, 0) },
    PING,
  ];
  return [...start, ...Array.from({ length: random.below(5) }, () => random.pick(others))];
}

/** Feeds a connection in pieces of this size, and checks its output and its callbacks. */
function serve(input: Uint8Array, pieceBytes: number) {
  const echo = new Echo();
  const { connection } = echo;
  connection.receive(Buffer.concat([Buffer.from(PREFACE), encodeFrames([{ type: 4 }])]));
  for (let at = 0; at < input.length; at += pieceBytes) {
    connection.receive(input.subarray(at, at + pieceBytes));
  }
  const { frames, rest } = decodeFrames(echo.output());
  assert(rest.length === 0, "the output ends inside a frame");
  const ended = new Set<number>();
  for (const { type, flags, stream } of frames) {
    const isResponse = type === FrameType.data || type === FrameType.headers;
    assert(!isResponse || !ended.has(stream), "a frame follows the end of its stream");
    if (type === FrameType.rstStream || (isResponse && flags & Flag.endStream)) ended.add(stream);
  }
  const { isFinished } = connection;
  connection.destroy();
  assert(echo.pending.size === 0, "a callback was never called");
  return { requests: echo.requests, isFinished };
}

const frames: Target = {
  name: "http2 frames",
  next(mutator) {
    const list = [1, 3, 5].flatMap((stream) => framesOf(mutator, stream));
    const valid = encodeFrames(list);
    if (mutator.random.chance(50)) return mutator.bytes(valid, valid);
    // Keeps the frame length valid, so that the mutation gets past the frame reader.
    const victim = mutator.random.pick(list);
    const payload = mutator.bytes(victim.payload ?? valid, mutator.random.pick(BLOCKS));
    return encodeFrames(list.map((each) => (each === victim ? { ...each, payload } : each)));
  },
  run(input) {
    const whole = serve(input, input.length);
    assertSame(serve(input, 1 + (input.length % 13)), whole, "input in pieces");
    return !whole.isFinished;
  },
};

export const http2Targets: readonly Target[] = [frames, hpack];
