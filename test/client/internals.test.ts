/** Unit tests of the client's retries, values, errors and event decoding. */
import { Readable } from "node:stream";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { durationToSeconds, validateInteger } from "../../src/client/arguments.ts";
import { connectTimeoutMs } from "../../src/client/transport/http-client.ts";
import { parseError, isTransient, QuorateError } from "../../src/client/error.ts";
import { backoffMs, RetryBudget } from "../../src/client/transport/retries.ts";
import { entryFromJson, keyPath, buildQueryString, valueToJson } from "../../src/client/values.ts";
import { type Batch, decodeBatches, putEventOf } from "../../src/client/watch/watch-stream.ts";
import { FIXED_RULES } from "../../src/core/kv/rules.ts";

describe("the retry budget", () => {
  test("allows a burst of 100 retries, and then one per ten requests", () => {
    const budget = new RetryBudget();
    const spent = () => Array.from({ length: 200 }, () => budget.spend()).filter(Boolean).length;
    expect(spent()).toBe(100);
    for (let request = 0; request < 51; request++) budget.earn();
    expect(spent()).toBe(5);
    for (let request = 0; request < 5_000; request++) budget.earn();
    expect(spent()).toBe(100);
  });

  test("backoff grows up to two seconds, with jitter", () => {
    const longest = [1, 2, 5, 50].map((retry) => Math.min(2_000, 50 * 2 ** retry));
    for (const [at, retry] of [1, 2, 5, 50].entries()) {
      const pauses = Array.from({ length: 100 }, () => backoffMs(retry));
      const most = longest[at] ?? 0;
      for (const pause of pauses) expect(pause).toBeGreaterThanOrEqual(most / 2);
      for (const pause of pauses) expect(pause).toBeLessThanOrEqual(most);
      expect(new Set(pauses).size).toBeGreaterThan(10);
    }
  });
});

describe("values", () => {
  test("binary values are encoded and decoded as base64", () => {
    const whole = new Uint8Array([1, 2, 255, 254, 3]);
    expect(valueToJson(whole.subarray(2, 4))).toEqual({ value: "//4=", encoding: "base64" });
    const metadata = { version: 1, create_revision: 2, mod_revision: 3 };
    const entry = entryFromJson({ key: "k", value: "//4=", encoding: "base64", ...metadata });
    expect([...entry.bytes]).toEqual([255, 254]);
    expect(entry.value).toBe("\ufffd\ufffd");
  });

  test("paths and queries escape special characters", () => {
    expect(keyPath("kv", "a/../ä?")).toBe("/v1/kv/a%2F..%2F%C3%A4%3F");
    expect(buildQueryString({ a: "&=", b: undefined, c: false, d: true, e: 0 })).toBe(
      "?a=%26%3D&d=true&e=0",
    );
    expect(buildQueryString({})).toBe("");
  });

  test.each([-1, 0.5, Number.NaN, 2 ** 53])(
    "%d is rejected as a non-negative safe integer",
    (value) => {
      expect(() => validateInteger("n", value)).toThrow(/^n must be a whole number of at least 0/);
    },
  );

  test("milliseconds become seconds", () => {
    expect(durationToSeconds("t", 250)).toBe(0.25);
    expect(() => durationToSeconds("t", -1)).toThrow(TypeError);
  });
});

describe("a large binary value", () => {
  const bytes = Buffer.alloc(100_000, "a\xff", "latin1");
  const value = "a\ufffd".repeat(50_000);
  const named = { key: "k", keyEncoding: "utf8" };
  const plain = { ...named, value, bytes, version: 1, createRevision: 2, modRevision: 3, lease: 4 };
  const metadata = { version: 1, create_revision: 2, mod_revision: 3, lease: 4 };
  const json = { key: "k", value: bytes.toString("base64"), ...metadata };
  const entry = () => entryFromJson({ ...json, encoding: "base64" });
  const event = () => putEventOf(entry(), null);

  describe.each([
    ["an entry", entry, plain],
    ["an event", event, { type: "put", ...plain, revision: 3, previous: null }],
  ])("in %s", (_name, create, expected) => {
    test("is copied, serialized and compared like a plain field", () => {
      expect(create()).toStrictEqual(expected);
      expect({ ...create() }).toStrictEqual(expected);
      expect(JSON.stringify(create())).toBe(JSON.stringify(expected));
      expect(structuredClone(create())).toStrictEqual(structuredClone(expected));
      expect(Object.freeze(create()).value).toBe(value);
      expect(Object.assign(create(), { value: "new" })).toEqual({ ...expected, value: "new" });
    });

    test("keeps its text if the bytes are overwritten", () => {
      const created = create();
      created.bytes.fill(0);
      expect(created.value).toBe(value);
    });

    test("is decoded once, when its text is first read", () => {
      const decode = vi.spyOn(Buffer.prototype, "toString");
      onTestFinished(() => decode.mockRestore());
      const created = create();
      const callsBefore = decode.mock.calls.length;
      const texts = [created.value, created.value];
      expect([callsBefore, decode.mock.calls.length]).toEqual([0, 1]);
      expect(texts).toEqual([value, value]);
    });
  });
});

describe("errors", () => {
  const body = { code: "OVERLOADED", error: "x", outcome: "not_applied", retryable: true };

  test("a node's error is parsed, and any other body is BAD_ANSWER with outcome unknown", () => {
    expect(parseError(503, JSON.stringify(body))).toMatchObject({
      code: "OVERLOADED",
      outcome: "not_applied",
      retryable: true,
      message: "OVERLOADED: x",
    });
    for (const text of ["", "<html>", "null", "[]", '{"code":1}']) {
      expect(parseError(500, text)).toMatchObject({ code: "BAD_ANSWER", outcome: "unknown" });
    }
    const vague = { ...body, outcome: "perhaps" };
    expect(parseError(503, JSON.stringify(vague)).outcome).toBe("unknown");
  });

  test("only 408, 429 and server errors are transient", () => {
    const transient = [400, 404, 409, 410, 412, 408, 429, 500, 502, 503, 504].filter((status) =>
      isTransient(parseError(status, JSON.stringify(body))),
    );
    expect(transient).toEqual([408, 429, 500, 502, 503, 504]);
  });
});

describe("events", () => {
  const put = (key: string, revision: number) =>
    `event: put\ndata: {"key":"${key}","value":"ä","version":1,"mod_revision":${revision},` +
    `"create_revision":${revision}}\n\n`;
  const stream =
    `retry: 1000\n\nid: 6\nevent: progress\ndata: {"revision":6}\n\n:\n\n${put("a", 7)}` +
    `id: 7\nevent: delete\ndata: {"key":"b","mod_revision":7}\n\nevent: news\ndata: {}\n\n` +
    `id: 8\n${put("c", 8)}${put("d", 9)}`;

  async function batches(chunks: readonly Uint8Array[]): Promise<Batch[]> {
    const found: Batch[] = [];
    for await (const batch of decodeBatches(Readable.from(chunks))) found.push(batch);
    return found;
  }

  test("are grouped by revision regardless of chunk boundaries", async () => {
    const bytes = new TextEncoder().encode(stream);
    for (let at = 0; at <= bytes.length; at++) {
      const found = await batches([bytes.subarray(0, at), bytes.subarray(at)]);
      const delivered = found.map(({ revision, events }) => [
        revision,
        events.map(({ type }) => type),
      ]);
      // The last put has no ID, so its revision is incomplete and is not delivered.
      expect(delivered).toEqual([
        [6, ["progress"]],
        [7, ["put", "delete"]],
        [8, ["put"]],
      ]);
    }
  });

  test("an event can hold the largest value and the previous one, fully escaped", async () => {
    const size = FIXED_RULES.valueBytesMax;
    const value = `"value":"${"\\u0000".repeat(size)}"`;
    const parts = ['id: 9\nevent: put\ndata: {"key":"k",', value, ',"prev":{', value, "}}", "\n\n"];
    const [batch] = await batches(parts.map((part) => Buffer.from(part)));
    const [event] = batch.events;
    expect([event.bytes.length, event.previous.bytes.length]).toEqual([size, size]);
  });

  test("an error event is transient unless it is REVISION_COMPACTED", async () => {
    const ended = (code: string) =>
      batches([new TextEncoder().encode(`event: error\ndata: {"code":"${code}","oldest":3}\n\n`)]);
    const leaderless = await ended("NO_LEADER").catch((error: unknown) => error);
    expect(isTransient(leaderless as QuorateError)).toBe(true);
    const compacted = await ended("REVISION_COMPACTED").catch((error: unknown) => error);
    expect(isTransient(compacted as QuorateError)).toBe(false);
    expect(compacted).toMatchObject({ code: "REVISION_COMPACTED", details: { oldest: 3 } });
  });
});

test("the connect timeout grows with the request timeout, within bounds", () => {
  expect([300, 5_000, 20_000, 300_000].map(connectTimeoutMs)).toEqual([900, 900, 3_600, 5_000]);
});
