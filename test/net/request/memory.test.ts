/** The memory budget: queue order, deadlines, eviction, and stream accounting. */
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { Guard } from "../../../src/lib/guard.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { runRequest } from "../../../src/net/request/scope.ts";
import { ManualClock } from "../../core/watch/fixtures.ts";
import { openRequest, testLayer } from "./layer.ts";

const KB = 1_000;
const FAR = 1e9;
const settled = () => new Promise(setImmediate);

/** The pools for work and buffers have 300 KB, the other two 200 KB. */
function budget() {
  const clock = new ManualClock();
  const layer = testLayer({ bytesMax: 1_000 * KB, scheduler: new Scheduler(clock) });
  return { clock, layer, open: (client?: string) => openRequest(layer, client) };
}

test("memory is granted in arrival order, regardless of size", async () => {
  const { layer, open } = budget();
  const granted: number[] = [];
  const requests = [280, 900, 20, 20].map((size, at) => {
    const { scope } = open();
    void Promise.resolve(scope.reserve(size * KB, FAR)).then(() => granted.push(at));
    return scope;
  });
  const seen = [];
  for (const scope of requests) {
    await settled();
    seen.push(granted.splice(0));
    scope.close();
  }
  expect(seen).toEqual([[0], [1], [2, 3], []]);
  expect([layer.memory.bytes, layer.open.taken]).toEqual([0, 0]);
});

test("a request that waits is refused at its deadline", async () => {
  const { clock, open } = budget();
  await open().scope.reserve(300 * KB);
  const waiting = open().scope.reserve(20 * KB, 50);
  clock.pass(51);
  await expect(waiting).rejects.toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
});

test("requests that grow their reservations never deadlock, and memory stays bounded", async () => {
  const steps = fc.array(fc.integer({ min: 17, max: 200 }), { minLength: 1, maxLength: 4 });
  const requests = fc.array(fc.tuple(fc.constantFrom("a", "b"), steps), { maxLength: 40 });
  const property = fc.property(requests, async (all) => {
    const { layer, open } = budget();
    let most = 0;
    const run = async ([client, sizes]) => {
      const { scope } = open(client);
      for (const size of sizes) {
        await scope.reserve(scope.reservedBytes + size * KB, FAR);
        most = Math.max(most, layer.memory.bytes);
      }
      scope.close();
    };
    await Promise.all(all.map(run));
    // The bound is twice the pool, plus one allocation beyond it, plus the request that proceeds
    // without room.
    expect(most).toBeLessThanOrEqual((600 + 200 + 800) * KB);
    expect(layer.memory.bytes).toBe(0);
  });
  await fc.assert(property);
});

test("one client address cannot reserve the whole memory budget", () => {
  const { open } = budget();
  while (open("greedy").scope.reserve(50 * KB, FAR) === null);
  expect(open("other").scope.reserve(50 * KB, FAR)).toBe(null);
});

test("memory pressure evicts only stalled requests of clients that use much memory", () => {
  const { clock, open } = budget();
  const [small, large, reading] = [open("other"), open("greedy"), open("greedy")];
  small.scope.response.write(new Uint8Array(10 * KB));
  reading.scope.response.write(new Uint8Array(100 * KB));
  large.scope.response.write(new Uint8Array(150 * KB));
  clock.pass(6_000);
  expect(large.isAborted).toBe(false);
  reading.scope.response.sent(70 * KB);
  const { response } = open("greedy").scope;
  expect(response.hasRoom()).toBe(false);
  void response.drained();
  clock.pass(200);
  expect([small, large, reading].map(({ isAborted }) => isAborted)).toEqual([false, true, false]);
  expect(response.hasRoom()).toBe(true);
});

test("eviction continues after an exception in one pass", () => {
  const clock = new ManualClock();
  const report = vi.fn();
  const scheduler = new Scheduler(clock, undefined, new Guard({ failStop: vi.fn(), report }));
  const layer = testLayer({ bytesMax: 1_000 * KB, stallTimeoutMs: 0, scheduler });
  const stalled = openRequest(layer);
  stalled.scope.response.write(new Uint8Array(200 * KB));
  vi.spyOn(stalled.scope, "close").mockImplementationOnce(() => {
    throw new Error("a bug");
  });
  const { response } = openRequest(layer).scope;
  expect(response.hasRoom()).toBe(false);
  void response.drained();
  clock.pass(300);
  expect(report).toHaveBeenCalledOnce();
  expect(layer.memory.bytes).toBe(0);
});

test("bytes shared by several streams count once, until the last stream has sent them", () => {
  const { layer, open } = budget();
  const bytes = new Uint8Array(60 * KB);
  const streams = ["a", "b", "a"].map((client) => open(client).scope.response);
  for (const stream of streams) stream.write(bytes);
  for (const stream of streams) {
    expect(Math.floor(layer.memory.bytes / KB)).toBe(60);
    stream.sent(bytes.length);
  }
  expect(layer.memory.bytes).toBe(0);
});

test("memory stays reserved until the work of a disconnected client finishes", async () => {
  const { layer, open } = budget();
  const { scope } = open();
  const work = Promise.withResolvers<void>();
  await scope.reserve(100 * KB);
  scope.run(() => work.promise);
  scope.close();
  expect(layer.memory.bytes).toBe(100 * KB);
  work.resolve();
  await settled();
  expect([layer.memory.bytes, layer.open.taken]).toEqual([0, 0]);
});

test("long-lived reservations and the number of open requests are limited", () => {
  const { layer, open } = budget();
  const { scope } = open();
  const release = scope.keep(200 * KB);
  expect(open().scope.keep(KB)).toBe(null);
  release();
  expect(scope.keep(KB)).not.toBe(null);
  const errors = Array.from({ length: 200 }, () => open().errors).flat();
  expect(errors.length).toBeGreaterThan(50);
  expect(errors[0]).toMatchObject({ code: "OVERLOADED" });
  expect(layer.errorCount).toBe(0);
});

test("an exception while a scope closes is reported, and leaks no memory", async () => {
  const onError = vi.fn();
  const layer = testLayer({ onError });
  const { scope } = openRequest(layer);
  await scope.reserve(100 * KB);
  scope.onClose(() => {
    throw new Error("a bug");
  });
  scope.close();
  expect([onError.mock.calls.length, layer.errorCount, layer.memory.bytes]).toEqual([1, 1, 0]);
});

test("onClose runs its callback even if the scope is already closed", async () => {
  const { scope } = budget().open();
  const run = vi.fn();
  scope.close();
  scope.onClose(run);
  await settled();
  expect(run).toHaveBeenCalledOnce();
});

test("small unread messages count with their overhead, and trigger back pressure", () => {
  const { layer, open } = budget();
  const { response } = open().scope;
  let count = 1;
  while (response.write(new Uint8Array(10))) count += 1;
  expect(layer.memory.bytes).toBeGreaterThan(100 * count);
});

test("watches and lock waiters leave room for short requests from the same address", () => {
  const { open } = budget();
  while (open().scope.keep(100) !== null);
  expect(open().errors).toEqual([]);
});

test("a request is released even if its fail and abort handlers throw", () => {
  const layer = testLayer({ onError() {} });
  const broken = () => {
    throw new Error("planted");
  };
  const handler = { serve: broken, fail: broken, abort: broken, isExpected: () => false };
  runRequest(layer, { name: "a test", client: "a", ...handler });
  expect([layer.errorCount, layer.open.taken]).toEqual([3, 0]);
});

test("a rejected promise fails its request with INTERNAL, and is counted", async () => {
  const layer = testLayer({ onError() {} });
  const { scope, errors } = openRequest(layer);
  scope.run(() => Promise.reject(new Error("planted")));
  await settled();
  expect(errors).toMatchObject([{ code: "INTERNAL", outcome: "unknown" }]);
  expect(layer.errorCount).toBe(1);
});

test("a request that retains too much is aborted within a tenth of a second", () => {
  const { clock, open } = budget();
  const request = open();
  request.scope.retain(() => 301 * KB);
  clock.pass(101);
  expect(request.isAborted).toBe(true);
});
