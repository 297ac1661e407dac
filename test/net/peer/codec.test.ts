/** Raft messages round-trip exactly, and malformed bodies are rejected. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { AssertionError } from "../../../src/lib/assert.ts";
import { MalformedError } from "../../../src/lib/bytes.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { ClusterTime, Index, Term } from "../../../src/core/raft/types.ts";
import { decodeMessages, encodeMessages, messageBytes } from "../../../src/net/peer/wire/codec.ts";
import { type Packable, encodeWithChecksum } from "../../../src/net/peer/wire/msgpack.ts";
import {
  MESSAGES_BODY_BYTES_MAX,
  MESSAGES_COUNT_MAX,
} from "../../../src/net/peer/wire/protocol.ts";
import { appendOf, byType, entryAt, message, n1, n2, withValidChecksum } from "./arbitrary.ts";

const envelope = { from: n1, to: n2 };
const decode = (body: Uint8Array) => decodeMessages(body, envelope);
/** A body with one tuple and a valid checksum. */
const tuple = (...fields: readonly Packable[]) => encodeWithChecksum([fields]);

const APPEND = 4;
const COMMIT = 9;

describe("round trip", () => {
  test.each(Object.entries(byType))("%s", async (_type, arbitrary) => {
    await fc.assert(
      fc.property(arbitrary, (m) => {
        expect(decode(encodeMessages([m]))).toStrictEqual([m]);
      }),
      { numRuns: 200 },
    );
  });

  test("a batch keeps its order", async () => {
    await fc.assert(
      fc.property(fc.array(message, { maxLength: 20 }), (messages) => {
        expect(decode(encodeMessages(messages))).toStrictEqual(messages);
      }),
    );
  });

  test("the encoded size never exceeds messageBytes", async () => {
    await fc.assert(
      fc.property(fc.array(message, { maxLength: 20 }), (messages) => {
        const bound = messages.reduce((sum, m) => sum + messageBytes(m), 16);
        expect(encodeMessages(messages).length).toBeLessThanOrEqual(bound);
      }),
    );
  });

  test("decoded entries share one copy of the body, and do not retain the input buffer", () => {
    const body = encodeMessages([appendOf(7, [Uint8Array.of(1, 2, 3), Uint8Array.of(4)])]);
    const [append] = decode(body);
    if (append?.type !== "append") throw new Error("not an append");
    const buffers = new Set(append.entries.map(({ bytes }) => bytes.buffer));
    expect(buffers.size).toBe(1);
    expect(buffers).not.toContain(body.buffer);
  });

  test("a snapshot message can be neither encoded nor decoded", () => {
    const at = { index: 1 as Index, term: 1 as Term, time: 0 as ClusterTime };
    const configuration = configurationOf({ voters: [n1] });
    const meta = { ...at, configuration };
    const snapshot: Message = { ...envelope, term: 1 as Term, type: "snapshot", meta };
    expect(() => encodeMessages([snapshot])).toThrow(AssertionError);
    expect(() => decode(tuple(99, 1, 1))).toThrow("enum value 99");
  });
});

describe("the decoder rejects", () => {
  const entry = entryAt(4, 7, new Uint8Array(3)).bytes;
  const damaged = entry.with(40 - 8, 9);
  const append = (prev: number, prevTerm: number, entries: Packable) =>
    tuple(APPEND, 7, prev, prevTerm, 0, entries);

  test("only the invalid samples, and not the valid ones they were derived from", () => {
    expect(decode(tuple(COMMIT, 7, 3))).toHaveLength(1);
    expect(decode(append(3, 7, [entry]))).toHaveLength(1);
  });

  test.each<[string, Uint8Array]>([
    ["an unknown type", tuple(200, 7, 3)],
    ["a message type given as a string", tuple("commit", 7, 3)],
    ["a missing field", tuple(COMMIT, 7)],
    ["an extra field", tuple(COMMIT, 7, 3, 3)],
    ["a number that is negative", tuple(COMMIT, 7, -1)],
    ["a number with a fraction", tuple(COMMIT, 7, 1.5)],
    ["a number beyond 2^53", tuple(COMMIT, 7, 2 ** 53)],
    ["infinity", tuple(COMMIT, 7, Number.POSITIVE_INFINITY)],
    ["NaN", tuple(COMMIT, 7, Number.NaN)],
    ["a string instead of a number", tuple(COMMIT, 7, "3")],
    ["nil for a number", tuple(COMMIT, 7, null)],
    ["a number for a boolean", tuple(3, 7, 1)],
    ["a string instead of an entry", append(3, 7, ["abc"])],
    ["an entry that is cut off", append(3, 7, [entry.subarray(0, 20)])],
    ["an entry that is damaged", append(3, 7, [damaged])],
    ["an entry with a non-consecutive index", append(2, 7, [entry])],
    ["a repeated entry", append(3, 7, [entry, entry])],
    ["an entry of an older term than the one before it", append(3, 8, [entry])],
    ["an entry with a later term than its message", tuple(APPEND, 6, 3, 6, 0, [entry])],
    [
      "too many messages",
      encodeWithChecksum(Array.from({ length: MESSAGES_COUNT_MAX + 1 }, () => [10, 1])),
    ],
    ["a message that is not a tuple", encodeWithChecksum([7])],
    ["a body that is not a list", encodeWithChecksum(7)],
    ["an empty body", new Uint8Array()],
    ["a body in an unknown format", new TextEncoder().encode('{"type":"commit"}')],
    ["a body that is too large", new Uint8Array(MESSAGES_BODY_BYTES_MAX + 1)],
  ])("%s", (_what, body) => {
    expect(() => decode(body)).toThrow(MalformedError);
  });

  test.each([
    ["bytes after the messages", [0x91, 0x93, COMMIT, 7, 3, 0xc0]],
    ["a message that overlaps the next", [0x92, 0x94, COMMIT, 7, 3, 0x93, COMMIT, 7, 3]],
    ["a message that ends before its last field", [0x92, 0x92, COMMIT, 7, 3, 0x93, COMMIT, 7, 3]],
  ])("%s, despite a valid checksum", (_what, payload) => {
    expect(() => decode(withValidChecksum(Uint8Array.from(payload)))).toThrow(MalformedError);
    const sound = [0x92, 0x93, COMMIT, 7, 3, 0x93, COMMIT, 7, 3];
    expect(decode(withValidChecksum(Uint8Array.from(sound)))).toHaveLength(2);
  });

  test("one flipped bit anywhere", () => {
    const body = encodeMessages([appendOf(3, [new Uint8Array(9)])]);
    for (let bit = 0; bit < body.length * 8; bit++) {
      const flipped = body.with(bit >> 3, (body[bit >> 3] ?? 0) ^ (1 << (bit & 7)));
      expect(() => decode(flipped)).toThrow(MalformedError);
    }
  });

  test("a truncated body, or one with trailing bytes", () => {
    const body = encodeMessages([appendOf(3, [new Uint8Array(9)])]);
    for (let length = 0; length < body.length; length++) {
      expect(() => decode(body.subarray(0, length))).toThrow(MalformedError);
    }
    expect(() => decode(Uint8Array.of(...body, 0xc0))).toThrow(MalformedError);
  });
});
