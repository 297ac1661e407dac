/** The production clock, and the order of timers and socket reads after a pause. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { afterEach, expect, test } from "vitest";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { testJobs } from "../support/jobs.ts";

const cleanUps: (() => void)[] = [];
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

/** Both ends of a TCP connection over loopback. */
async function socketPair(): Promise<{ near: Socket; far: Socket }> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port");
  const accepted = once(server, "connection");
  const near = connect(address.port, "127.0.0.1").setNoDelay(true);
  const [far] = (await accepted) as [Socket];
  await once(near, "connect");
  cleanUps.push(() => {
    near.destroy();
    far.destroy();
    server.close();
  });
  return { near, far };
}

/** Blocks the event loop, as a paused process or a long garbage collection would. */
function block(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

/** Returns the order of a tick and a heartbeat that both became due during a pause. */
async function orderAfterPause(every): Promise<string[]> {
  const { near, far } = await socketPair();
  const order: string[] = [];
  const heard = new Promise<void>((resolve) => {
    far.once("data", () => {
      order.push("heartbeat");
      resolve();
    });
  });
  const ticked = new Promise<void>((resolve) => {
    const stop = every(10, () => {
      stop();
      order.push("tick");
      resolve();
    });
    // Immediates run after the poll phase and before timers, the worst place for a pause.
    setImmediate(() => {
      near.write("heartbeat");
      block(50);
    });
  });
  await Promise.all([heard, ticked]);
  return order;
}

test("after a pause, pending socket data is read before a job runs", async () => {
  const every = (ms: number, run: () => void) => testJobs().every("a job", ms, run).cancel;
  expect(await orderAfterPause(every)).toEqual(["heartbeat", "tick"]);
});

test("control case: after a pause, a plain setInterval runs before sockets are read", async () => {
  const bare = (ms: number, run: () => void) => {
    const timer = setInterval(run, ms);
    return () => clearInterval(timer);
  };
  expect(await orderAfterPause(bare)).toEqual(["tick", "heartbeat"]);
});

test("deferred callbacks run after the current task, in order", async () => {
  const order: string[] = [];
  await new Promise<void>((resolve) => {
    nodeClock.defer(() => order.push("first"));
    nodeClock.defer(() => {
      order.push("second");
      resolve();
    });
    order.push("now");
  });
  expect(order).toEqual(["now", "first", "second"]);
});

test("the clock never goes back", () => {
  let last = nodeClock.now();
  for (let i = 0; i < 1_000; i++) {
    const now = nodeClock.now();
    expect(now).toBeGreaterThanOrEqual(last);
    last = now;
  }
});
