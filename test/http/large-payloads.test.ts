/** Large responses and bodies are processed incrementally, so other requests are not blocked. */
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { LargeJson, LazyArray } from "../../src/http/incremental-json.ts";
import { JSON_NON_STRING_BYTES_MAX } from "../../src/lib/json-scanner.ts";
import type { Lab } from "../service/lab.ts";
import { sampled, sized } from "../support/sized.ts";
import { failureIn, Site } from "./site.ts";
import { PIECE_BYTES } from "../../src/net/request/limits.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** Each of these bytes takes six in JSON. */
const worst = (size: number) => "\u0001".repeat(size);

describe("incremental JSON", () => {
  const piecesOf = (value: unknown) => [...new LargeJson(0, () => value).pieces()];

  test("equals the result of JSON.stringify", async () => {
    const long = fc.constantFrom("é", '"', "\u0001", "\u{1f600}", "x\u{1f600}").map((character) => {
      return character.repeat(20 * KIB);
    });
    const leaf = fc.oneof(fc.string({ unit: "binary" }), long, fc.integer(), fc.constant(null));
    const { value } = fc.letrec<{ value: unknown }>((tie) => ({
      value: fc.oneof(
        { depthSize: "small" },
        leaf,
        fc.array(tie("value")),
        fc.array(tie("value")).map((items) => new LazyArray(items, (item) => [item])),
        fc.dictionary(fc.string(), fc.option(tie("value"), { nil: undefined })),
      ),
    }));
    await fc.assert(
      fc.property(value, (given) => {
        expect(piecesOf([given]).join("")).toBe(JSON.stringify([given]));
      }),
      { numRuns: sized(25, 100) },
    );
  });

  test("joins many small items around a large one, in pieces of bounded size", () => {
    const small = Array.from({ length: 5_000 }, (_, at) => ({ at, value: worst(at % 200) }));
    const items = [...small, { value: worst(MIB) }, null, [1], ...small];
    const pieces = piecesOf(new LazyArray(items, (item) => item));
    expect(pieces.join("")).toBe(JSON.stringify(items));
    for (const piece of pieces) expect(piece.length).toBeLessThan(2 * PIECE_BYTES);
  });

  test("has pieces of bounded size, even if every character is escaped", () => {
    const pieces = piecesOf({ items: [{ value: worst(MIB) }, { value: worst(MIB) }] });
    expect(pieces.length).toBeGreaterThan(40);
    for (const piece of pieces) expect(piece.length).toBeLessThan(2 * PIECE_BYTES);
  });
});

describe("over a network", () => {
  let site: Site;
  let lab: Lab;

  beforeAll(async () => {
    ({ site, lab } = await Site.singleNode());
    for (const name of ["a", "b"]) {
      const body = worst(MIB - KIB);
      const headers = { "content-type": "text/plain" };
      expect(
        (await site.send(`/v1/kv/large/${name}`, { method: "PUT", headers, body })).status,
      ).toBe(201);
    }
  });

  afterAll(async () => {
    await site.close();
    await lab.close();
  });

  const requests = [
    ["a list", "/v1/kv?prefix=large/", {}],
    [
      "a transaction",
      "/v1/txn",
      { method: "POST", body: { success: [{ get: { key: "large/a" } }] } } as const,
    ],
    [
      "a batch",
      "/v1/batch/get",
      { method: "POST", body: { keys: ["large/a", "large/b"] } } as const,
    ],
    ["a value", "/v1/kv/large/a", {}],
    ["a value at /keys", "/keys/large/a", {}],
  ] as const;
  const tried = sampled(requests, 3);
  test.each(tried)("a small request is served while %s is serialized", async (_, path, options) => {
    const ended: string[] = [];
    const large = Array.from({ length: 4 }, async () => {
      const reply = await site.sendOverTcp(path, options);
      ended.push("large");
      return reply;
    });
    const small = site.sendOverTcp("/v1/kv/none").then(() => ended.push("small"));
    const replies = await Promise.all(large);
    await small;
    expect(ended[0]).toBe("small");
    for (const { status, text } of replies) {
      expect(status).toBe(200);
      expect(text).toContain(worst(KIB).replaceAll("\u0001", "\\u0001"));
      expect(() => JSON.parse(text) as unknown).not.toThrow();
    }
  });

  test("a response is encoded once, unless its JSON is much larger than its data", async () => {
    await site.send("/v1/kv/plain", { method: "PUT", body: { value: "v".repeat(900 * KIB) } });
    const pieces = vi.spyOn(LargeJson.prototype, "pieces");
    const passes = [];
    for (const key of ["plain", "large/a"]) {
      const { headers, text } = await site.sendOverTcp(`/v1/kv/${key}`);
      expect(Number(headers["content-length"])).toBe(Buffer.byteLength(text));
      passes.push(pieces.mock.calls.splice(0).length);
    }
    pieces.mockRestore();
    expect(passes).toEqual([1, 2]);
  });

  test("a HEAD response has headers but no body", async () => {
    const reply = await site.sendOverTcp("/v1/kv/large/a", { method: "HEAD" });
    expect([reply.status, reply.text]).toEqual([200, ""]);
    expect(reply.headers["etag"]).toBeDefined();
  });

  test("a body with too much JSON outside of strings is rejected before parsing", async () => {
    const headers = { "content-type": "application/json" };
    const body = `{"value":"x","ttl":1.${"0".repeat(JSON_NON_STRING_BYTES_MAX)}}`;
    const reply = await site.send("/v1/kv/a", { method: "PUT", headers, body });
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_JSON" });
    expect(reply.text).toMatch(/outside of strings/);
  });
});
