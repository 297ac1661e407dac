/** The strict msgpack reader, tested against msgpackr's writer and malicious input. */
import { pack, Packr, unpack } from "msgpackr";
import { describe, expect, test } from "vitest";
import { MalformedError } from "../../../src/lib/bytes.ts";
import { MsgpackReader } from "../../../src/net/peer/wire/msgpack.ts";
import { ALL_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import * as wire from "../../../src/net/peer/wire/wire.ts";
import { Prng } from "../../support/prng.ts";
import { sized } from "../../support/sized.ts";
import { n1, n2, withValidChecksum } from "./arbitrary.ts";
import { CALL_EXAMPLES } from "./call-examples.ts";

const reader = (...bytes: readonly number[]) => new MsgpackReader(Uint8Array.from(bytes));

const decoders = ALL_CALLS.flatMap(([name, { request, reply }]) => [
  (body: Uint8Array) => request.decode(body, { from: n1, to: n2 }),
  ...(name === "messages" ? [] : [reply.decode]),
]);

describe("reader", () => {
  test("reads what msgpackr writes", () => {
    const numbers = [0, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1];
    const texts = ["", "n1", "x".repeat(31), "x".repeat(32), "x".repeat(255), "x".repeat(256)];
    const blobs = [0, 1, 255, 256, 65_535, 65_536].map((length) => new Uint8Array(length));
    const value = { numbers, texts, blobs, flags: [true, false, null] };
    const items = [wire.uint, wire.text, wire.copiedBytes, wire.nullable(wire.bool)];
    const shape = Object.keys(value).map((name, at) => [name, wire.list(items[at], 10)]);
    const { encode, decode } = wire.checksummed(wire.tuple(wire.fields(Object.fromEntries(shape))));
    expect(decode(encode(value))).toEqual(value);
  });

  test("accepts a uint64 below 2^53, and rejects larger ones instead of returning a BigInt", () => {
    expect(reader(0xcf, 0, 0, 0, 0, 0, 0, 0, 5).uint()).toBe(5);
    expect(reader(0xcf, 0, 0x1f, 255, 255, 255, 255, 255, 255).uint()).toBe(2 ** 53 - 1);
    expect(() => reader(0xcf, 0, 0x20, 0, 0, 0, 0, 0, 0).uint()).toThrow("beyond 2^53");
    expect(typeof unpack(Uint8Array.of(0xcf, 0, 0x20, 0, 0, 0, 0, 0, 0))).toBe("bigint");
  });

  test("refuses text that is not ASCII", () => {
    expect(() => new MsgpackReader(pack("naïve")).text()).toThrow(MalformedError);
  });

  test.each([
    ["array 32", [0xdd, 0xff, 0xff, 0xff, 0xff], (r: MsgpackReader) => r.enter()],
    ["array 16", [0xdc, 0xff, 0xff], (r: MsgpackReader) => r.enter()],
    ["bin 32", [0xc6, 0xff, 0xff, 0xff, 0xff, 1], (r: MsgpackReader) => r.bin()],
    ["str 8", [0xd9, 0xff, 0x41], (r: MsgpackReader) => r.text()],
  ])("refuses a declared length beyond the body: %s", (_what, bytes, read) => {
    expect(() => read(reader(...bytes))).toThrow(MalformedError);
  });
});

describe("every decoder rejects", () => {
  const records = new Packr({ useRecords: true, moreTypes: true });
  const deep = new Uint8Array(1_000_000).fill(0x91);
  const hostile: readonly [string, Uint8Array][] = [
    ["a record extension (0x72)", Uint8Array.of(0xd4, 0x72, 0x40, 0x91, 0xa1, 0x61, 1)],
    ["records as msgpackr writes them", records.pack([{ a: 1 }, { a: 2 }])],
    ["a map", pack({ type: "commit" })],
    [
      "a map with __proto__",
      Uint8Array.of(0x81, 0xa9, ...Buffer.from("__proto__"), 0x81, 0xa1, 0x78, 1),
    ],
    ["a date", pack(new Date(0))],
    ["a set", records.pack(new Set([1]))],
    ["a regular expression", records.pack(/(a+)+$/)],
    ["an error", records.pack(new Error("x"))],
    ["a typed array", records.pack(new Float64Array(2))],
    ["a big integer", pack(2n ** 63n)],
    ["bundled strings (0x62)", Uint8Array.of(0xd6, 0x62, 0, 0, 0, 1, 0xa0, 0xa0)],
    ["a reference to itself (0x70)", Uint8Array.of(0xd6, 0x70, 0, 0, 0, 1)],
    ["the unused type 0xc1", Uint8Array.of(0xc1)],
    ["a million nested arrays", deep],
    ["an array of four billion items", Uint8Array.of(0xdd, 0xff, 0xff, 0xff, 0xff)],
    ["a map of four billion entries", Uint8Array.of(0xdf, 0xff, 0xff, 0xff, 0xff)],
    ["four billion bytes", Uint8Array.of(0x91, 0xc6, 0xff, 0xff, 0xff, 0xff)],
  ];

  test.each(hostile)("%s", (_what, payload) => {
    const listed = Buffer.concat([Uint8Array.of(0x91), payload]);
    for (const decode of decoders) {
      expect(() => decode(withValidChecksum(payload))).toThrow(MalformedError);
      expect(() => decode(withValidChecksum(listed))).toThrow(MalformedError);
      expect(() => decode(payload)).toThrow(MalformedError);
    }
    expect(Object.keys(Object.prototype)).toEqual([]);
    expect(({} as Record<string, unknown>)["x"]).toBeUndefined();
  });
});

describe("fuzzing", () => {
  const samples = ALL_CALLS.flatMap(([name, { request, reply }]) => [
    ...CALL_EXAMPLES[name].request.map(request.encode),
    ...CALL_EXAMPLES[name].reply.map(reply.encode),
  ]).filter(({ length }) => length < 200);
  const random = new Prng("damage");

  /** Randomly changes, deletes, repeats or inserts bytes. */
  function mutate(bytes: Uint8Array): Uint8Array {
    const list = [...bytes];
    for (let n = random.between(1, 4); n > 0; n--) {
      const at = random.below(list.length + 1);
      const change = random.below(5);
      if (change === 0) list[at] = random.below(256);
      else if (change === 1) list.splice(at, random.between(1, 8));
      else if (change === 2) list.splice(at, 0, random.below(256));
      else if (change === 3) list.splice(at, 0, ...list.slice(at, at + 8));
      else list[at] = random.pick([0xc1, 0xcf, 0xd4, 0xdd, 0xdf, 0xc6, 0xff, 0x72]);
    }
    return Uint8Array.from(list);
  }

  function randomBody(): Uint8Array {
    return Uint8Array.from({ length: random.below(60) }, () => random.below(256));
  }

  function containsBigInt(value: unknown): boolean {
    if (typeof value === "bigint") return true;
    if (typeof value !== "object" || value === null || value instanceof Uint8Array) return false;
    return Object.values(value).some(containsBigInt);
  }

  /** Whether the body decodes. Rethrows anything but a MalformedError. */
  function accepted(decode: (body: Uint8Array) => unknown, body: Uint8Array): boolean {
    try {
      expect(containsBigInt(decode(body))).toBe(false);
      return true;
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      return false;
    }
  }

  test("mutated and random bodies are either rejected or decoded safely", () => {
    const count = sized(25_000, 100_000);
    let taken = 0;
    let refused = 0;
    for (let i = 0; i < count; i++) {
      const decode = random.pick(decoders);
      const payload = random.chance(20) ? randomBody() : mutate(random.pick(samples).subarray(6));
      // Usually add a valid checksum, which would otherwise reject nearly all of them.
      const body = random.chance(90) ? withValidChecksum(payload) : payload;
      if (accepted(decode, body)) taken += 1;
      else refused += 1;
    }
    expect(taken).toBeGreaterThan(count / 1_000); // Otherwise the mutations are too coarse.
    expect(refused).toBeGreaterThan(count / 2);
    expect(Object.keys(Object.prototype)).toEqual([]);
    expect(Object.keys(Array.prototype)).toEqual([]);
  });
});
