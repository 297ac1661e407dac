/** Bodies as they come in: what they take of the memory, and who gives way. */
import type { IncomingMessage } from "node:http";
import { PassThrough } from "node:stream";
import { expect, onTestFinished, test, vi } from "vitest";
import { BodyReceiver, type Received } from "../../src/http/body-receiver.ts";
import { ClientMemory } from "../../src/request/memory.ts";
import { LargeWork } from "../../src/http/large-work.ts";
import { Turns } from "../../src/lib/turns.ts";
import { nodeClock } from "../../src/lib/node-clock.ts";
import { memoryInUse } from "../memory-in-use.ts";

const LIMIT = 1024 * 1024;

function receiver(bytesMax: number, patienceMs = 0): BodyReceiver {
  const memory = new ClientMemory({ bytesMax, patienceMs }, nodeClock);
  return new BodyReceiver(memory, new LargeWork(new Turns(Date.now, Date.now)), () => {});
}

/** A request whose body comes piece by piece, and what becomes of it. */
function upload(bodies: BodyReceiver, remoteAddress = "192.0.2.1") {
  const request = Object.assign(new PassThrough(), { headers: {}, socket: { remoteAddress } });
  const received = new Promise<Received>((resolve) => {
    bodies.receive(request as unknown as IncomingMessage, LIMIT, resolve);
  });
  return { request, received };
}

test("where there is no room for all, the oldest gives way", async () => {
  const bodies = receiver(10_000);
  const [slow, quick] = [upload(bodies), upload(bodies)];
  slow.request.emit("data", Buffer.alloc(6_000));
  quick.request.emit("data", Buffer.alloc(6_000, "x"));
  expect(await slow.received).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
  quick.request.emit("end");
  expect(await quick.received).toEqual(Buffer.alloc(6_000, "x"));
});

test("one client's uploads give way to each other, and never another's", async () => {
  const bodies = receiver(110_000);
  const other = upload(bodies, "192.0.2.2");
  other.request.emit("data", Buffer.alloc(5_000));
  const greedy = Array.from({ length: 30 }, () => upload(bodies));
  for (const { request } of greedy) request.emit("data", Buffer.alloc(10_000));
  expect(await greedy[0]?.received).toMatchObject({ code: "OVERLOADED" });
  other.request.emit("data", Buffer.alloc(4_000));
  other.request.emit("end");
  expect(await other.received).toHaveLength(9_000);
  greedy.at(-1)?.request.emit("end");
  expect(await greedy.at(-1)?.received).toHaveLength(10_000);
});

test("large ones are read one in a turn, and count until then", async () => {
  const bodies = receiver(700_000, 60_000);
  const whole = [upload(bodies), upload(bodies)];
  const read: number[] = [];
  for (const [at, { request, received }] of whole.entries()) {
    request.emit("data", Buffer.alloc(300_000));
    request.emit("end");
    void received.then(() => read.push(at));
  }
  const late = upload(bodies);
  late.request.emit("data", Buffer.alloc(100_000));
  expect(await late.received).toMatchObject({ code: "OVERLOADED" });
  expect(read).toEqual([]);
  await new Promise(setImmediate);
  expect(read).toEqual([0]);
  await new Promise(setImmediate);
  expect(read).toEqual([0, 1]);
});

test("a body in small chunks takes no more memory than another", async () => {
  const { request, received } = upload(receiver(LIMIT));
  const chunks = Array.from({ length: 50_000 }, (_, at) => at % 256);
  const before = memoryInUse();
  for (const byte of chunks) request.emit("data", Buffer.alloc(16, byte));
  expect(memoryInUse() - before).toBeLessThan(5 * 16 * chunks.length);
  request.emit("end");
  const whole = Buffer.concat(chunks.map((byte) => Buffer.alloc(16, byte)));
  expect(whole.equals((await received) as Buffer)).toBe(true);
});

test("a body in thousands of tiny chunks is refused, and one in larger ones is not", async () => {
  const bodies = receiver(LIMIT);
  const [tiny, small] = [upload(bodies), upload(bodies)];
  for (let i = 0; i < 20_000; i++) {
    tiny.request.emit("data", Buffer.from("x"));
    small.request.emit("data", Buffer.alloc(16));
  }
  for (const { request } of [tiny, small]) request.emit("end");
  expect(await small.received).toHaveLength(320_000);
  expect(await tiny.received).toMatchObject({ code: "INVALID_REQUEST" });
});

test("a body in large chunks is copied only once", async () => {
  const { request, received } = upload(receiver(2 * LIMIT));
  const concat = vi.spyOn(Buffer, "concat");
  onTestFinished(() => concat.mockRestore());
  for (let i = 0; i < 16; i++) request.emit("data", Buffer.alloc(LIMIT / 16));
  request.emit("end");
  expect(await received).toHaveLength(LIMIT);
  expect(concat.mock.calls.map(([chunks]) => chunks.length)).toEqual([16]);
});
