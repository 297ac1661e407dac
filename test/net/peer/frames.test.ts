/** Frames are reassembled correctly, however the byte stream is split. */
import { PassThrough } from "node:stream";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { MalformedError } from "../../../src/lib/bytes.ts";
import {
  type Frame,
  FrameReader,
  nextFrameId,
  writeFrame,
} from "../../../src/net/peer/wire/frames.ts";
import { MESSAGES_BODY_BYTES_MAX } from "../../../src/net/peer/wire/protocol.ts";

const frames = fc.array(
  fc.record({
    kind: fc.integer({ min: 0, max: 255 }),
    id: fc.integer({ min: 0, max: 0xffff_ffff }),
    body: fc.uint8Array({ maxLength: 300 }),
  }),
  { maxLength: 10 },
);

/** The encoded bytes of the frames. */
async function bytesOf(all: readonly Frame[]): Promise<Buffer> {
  const wire = new PassThrough();
  for (const frame of all) writeFrame(wire, frame);
  wire.end();
  return Buffer.concat(await wire.toArray());
}

test("frames are reassembled from chunks of any size", async () => {
  await fc.assert(
    fc.property(frames, fc.integer({ min: 1, max: 1_000 }), async (sent, size) => {
      const bytes = await bytesOf(sent);
      const reader = new FrameReader();
      const received: Frame[] = [];
      for (let at = 0; at < bytes.length; at += size) {
        received.push(...reader.read(bytes.subarray(at, at + size)));
      }
      const plain = received.map((frame) => ({ ...frame, body: new Uint8Array(frame.body) }));
      expect(plain).toEqual(sent);
    }),
  );
});

test("an oversized frame is rejected from its header alone", () => {
  const head = Buffer.alloc(9);
  head.writeUInt32BE(MESSAGES_BODY_BYTES_MAX + 1);
  expect(() => new FrameReader().read(head)).toThrow(MalformedError);
});

test("frame ids skip 0, which is reserved for frames without a response", () => {
  expect([nextFrameId(0), nextFrameId(1), nextFrameId(0xffff_ffff)]).toEqual([1, 2, 1]);
});
