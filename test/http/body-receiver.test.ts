/** Receiving request bodies: memory use, back pressure and eviction. */
import type { IncomingMessage } from "node:http";
import { PassThrough } from "node:stream";
import { expect, onTestFinished, test, vi } from "vitest";
import { bodyReceiver } from "../../src/http/body-receiver.ts";
import { openRequest, testLayer } from "../net/request/layer.ts";
import { memoryInUse } from "../support/memory-in-use.ts";

const LIMIT = 1024 * 1024;

const receive = bodyReceiver(LIMIT, () => {});

/** Starts receiving a body that the test feeds chunk by chunk. */
function upload(layer = testLayer(), length?: number) {
  const headers = length === undefined ? {} : { "content-length": String(length) };
  const request = Object.assign(new PassThrough(), { headers });
  const { scope, errors } = openRequest(layer);
  onTestFinished(() => scope.close());
  return {
    request,
    scope,
    errors,
    received: receive(request as unknown as IncomingMessage, scope),
  };
}

test("a large body is paused until there is memory for it", async () => {
  const layer = testLayer({ bytesMax: 2 * LIMIT });
  const [first, second] = [upload(layer, 300_000), upload(layer, 300_000)];
  for (const { request } of [first, second]) request.emit("data", Buffer.alloc(60_000));
  expect([first.request.isPaused(), second.request.isPaused()]).toEqual([false, true]);
  for (const { request } of [first, second]) request.end(Buffer.alloc(240_000));
  expect(await first.received).toHaveLength(300_000);
  expect(second.request.isPaused()).toBe(true);
  first.scope.close();
  expect(await second.received).toHaveLength(300_000);
});

test("a stalled upload is evicted in favor of a waiting one", async () => {
  const layer = testLayer({ bytesMax: 2 * LIMIT, stallTimeoutMs: 0 });
  const [slow, quick] = [upload(layer, 300_000), upload(layer, 300_000)];
  slow.request.emit("data", Buffer.alloc(60_000));
  quick.request.write(Buffer.alloc(60_000));
  quick.request.end(Buffer.alloc(240_000));
  expect(await quick.received).toHaveLength(300_000);
  expect(slow.errors).toMatchObject([{ code: "OVERLOADED", outcome: "not_applied" }]);
});

test("a body sent in small chunks has bounded memory overhead", async () => {
  const { request, received } = upload();
  const chunks = Array.from({ length: 50_000 }, (_, at) => at % 256);
  const before = memoryInUse();
  for (const byte of chunks) request.emit("data", Buffer.alloc(16, byte));
  expect(memoryInUse() - before).toBeLessThan(5 * 16 * chunks.length);
  request.emit("end");
  const whole = Buffer.concat(chunks.map((byte) => Buffer.alloc(16, byte)));
  expect(whole.equals((await received) as Buffer)).toBe(true);
});

test("a slow upload is coalesced into few chunks, which retain no other data", async () => {
  const { request, received } = upload();
  for (let length = 60; length > 0; length--) request.emit("data", Buffer.alloc(length));
  const concat = vi.spyOn(Buffer, "concat");
  onTestFinished(() => concat.mockRestore());
  request.emit("end");
  expect(await received).toHaveLength(1_830);
  const [[chunks]] = concat.mock.calls;
  expect(chunks.length).toBeLessThan(12);
  expect(chunks.reduce((sum, { buffer }) => sum + buffer.byteLength, 0)).toBe(1_830);
});

test("a body in thousands of tiny chunks is refused, but larger chunks are accepted", async () => {
  const [tiny, small] = [upload(), upload()];
  for (let i = 0; i < 20_000; i++) {
    tiny.request.emit("data", Buffer.from("x"));
    small.request.emit("data", Buffer.alloc(16));
  }
  for (const { request } of [tiny, small]) request.emit("end");
  expect(await small.received).toHaveLength(320_000);
  expect(await tiny.received).toMatchObject({ code: "INVALID_REQUEST" });
});

test("a body in large chunks is copied only once", async () => {
  const { request, received } = upload();
  const concat = vi.spyOn(Buffer, "concat");
  onTestFinished(() => concat.mockRestore());
  for (let i = 0; i < 16; i++) request.emit("data", Buffer.alloc(LIMIT / 16));
  request.emit("end");
  expect(await received).toHaveLength(LIMIT);
  expect(concat.mock.calls.map(([chunks]) => chunks.length)).toEqual([16]);
});
