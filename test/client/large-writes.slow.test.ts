/** A large write is sent once while it makes progress, and again if it does not. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { WRITE_RETRY_MAX_MS } from "../../src/client/transport/attempts.ts";
import { Caller } from "../../src/client/transport/caller.ts";
import { RESPONSE_MIN_MS } from "../../src/core/kv/idempotency.ts";
import { until } from "../support/until.ts";
import { failureOf } from "./fixtures.ts";
import { respond } from "./scripted-node.ts";

const MIB = 1024 * 1024;
const writeOf = (bytes: number) =>
  ({ kind: "write", method: "PUT", path: "/", body: Buffer.alloc(bytes, "abc") }) as const;
const LARGE = writeOf(MIB);
/** The socket buffers of the operating system cannot hold this body. */
const HUGE = writeOf(64 * MIB);
const HEDGE = { hedgeMs: 600 };

type Readiness = "ready" | "not ready" | "frozen";

/** A node that holds its writes, and leaves their bodies unread. */
async function holdingNode(readiness: Readiness = "ready") {
  const node = { url: "", readiness, probes: 0, writes: [] as ServerResponse[] };
  const server = createServer((request, response) => {
    if (request.method === "PUT") return void node.writes.push(response);
    // Like a real node, this one passes `/readyz` for a while after it has lost its quorum.
    if (request.url === "/readyz" && node.readiness !== "frozen") return respond(response, "");
    node.probes += 1;
    if (node.readiness !== "frozen") respond(response, "", node.readiness === "ready" ? 200 : 503);
  });
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  node.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return node;
}

function callerOf(nodes: readonly { url: string }[], timeoutMs = 300_000): Caller {
  const caller = new Caller({ endpoints: nodes.map(({ url }) => url), timeoutMs });
  onTestFinished(() => caller.close());
  return caller;
}

async function writeAt(node: { writes: ServerResponse[] }, index = 0): Promise<ServerResponse> {
  return await until("the node has the write", () => node.writes[index] ?? null);
}

/** Moves the client's clock forward, as a suspend does. Its timers are not affected. */
function skipTime(ms: number): void {
  const realNow = performance.now.bind(performance);
  const spy = vi.spyOn(performance, "now").mockImplementation(() => realNow() + ms);
  onTestFinished(() => spy.mockRestore());
}

const keyOf = ({ req }: ServerResponse) => req.headers["idempotency-key"];
const serverTimeoutMs = ({ req }: ServerResponse) => Number(req.headers["quorate-timeout-ms"]);

/** Reads a body with a pause after each MiB, and returns its length. */
async function readSlowly(request: IncomingMessage): Promise<number> {
  let length = 0;
  for await (const chunk of request) {
    const isNextMib = Math.floor((length + chunk.length) / MIB) > Math.floor(length / MIB);
    length += chunk.length;
    if (isNextMib) await sleep(25);
  }
  return length;
}

test("no second copy starts while the upload advances", async () => {
  const [first, second] = [await holdingNode("frozen"), await holdingNode()];
  const result = callerOf([first, second]).call(HUGE, { hedgeMs: 1_200 });
  const write = await writeAt(first);
  expect(await readSlowly(write.req)).toBe(HUGE.body.length);
  respond(write, "first");
  expect(await result).toBe("first");
  expect(second.writes).toEqual([]);
});

test("no second copy starts while a ready node commits the write", async () => {
  const [first, second] = [await holdingNode(), await holdingNode()];
  const result = callerOf([first, second]).call(LARGE, { hedgeMs: 1_500 });
  const write = await writeAt(first);
  expect(LARGE.body.equals(await buffer(write.req))).toBe(true);
  await until("the client has waited", () => first.probes > 3 || second.writes.length > 0);
  respond(write, "first");
  expect(await result).toBe("first");
  expect([first.writes.length, second.writes.length]).toEqual([1, 0]);
});

test("a write that takes longer than its size explains moves on from a ready node", async () => {
  const [first, second] = [await holdingNode(), await holdingNode()];
  const result = callerOf([first, second], 20_000).call(writeOf(70_000), HEDGE);
  const [lost, copy] = [await writeAt(first), await writeAt(second)];
  expect(keyOf(copy)).toBe(keyOf(lost));
  await buffer(copy.req);
  respond(copy, "second");
  expect(await result).toBe("second");
});

test("parallel writes share their probes", async () => {
  const [first, second] = [await holdingNode("frozen"), await holdingNode()];
  const caller = callerOf([first, second]);
  for (let n = 0; n < 20; n++) caller.call(writeOf(70_000), HEDGE).catch(() => null);
  await until("all writes have moved", () => second.writes.length >= 20);
  expect(first.probes).toBeLessThan(10);
});

test.each(["frozen", "not ready"] as const)(
  "a write moves on with its key once its node is %s",
  async (readiness) => {
    const [first, second] = [await holdingNode(), await holdingNode()];
    const result = callerOf([first, second]).call(LARGE, HEDGE);
    const write = await writeAt(first);
    await buffer(write.req);
    await until("the node was ready", () => first.probes > 0);
    first.readiness = readiness;
    const copy = await writeAt(second);
    expect(keyOf(copy)).toEqual(expect.any(String));
    expect(keyOf(copy)).toBe(keyOf(write));
    expect(serverTimeoutMs(copy)).toBeLessThan(WRITE_RETRY_MAX_MS);
    await buffer(copy.req);
    respond(copy, "second");
    expect(await result).toBe("second");
  },
);

test("only an attempt without an uncertain predecessor outlasts the time for retries", async () => {
  const node = await holdingNode();
  const result = callerOf([node]).call(LARGE);
  const refused = await writeAt(node, 0);
  await buffer(refused.req);
  respond(refused, { code: "OVERLOADED", error: "no", outcome: "not_applied" }, 503);
  const lost = await writeAt(node, 1);
  await buffer(lost.req);
  lost.destroy();
  const last = await writeAt(node, 2);
  await buffer(last.req);
  respond(last, "done");
  expect(await result).toBe("done");
  expect(serverTimeoutMs(lost)).toBeGreaterThan(WRITE_RETRY_MAX_MS);
  expect(serverTimeoutMs(lost)).toBeLessThan(RESPONSE_MIN_MS);
  expect(serverTimeoutMs(last)).toBeLessThan(WRITE_RETRY_MAX_MS);
});

test("the time for retries begins at the end of the upload", async () => {
  const node = await holdingNode();
  const result = callerOf([node]).call(HUGE);
  const lost = await writeAt(node, 0);
  skipTime(2 * WRITE_RETRY_MAX_MS);
  await buffer(lost.req);
  lost.destroy();
  const retry = await writeAt(node, 1);
  await buffer(retry.req);
  respond(retry, "done");
  expect(await result).toBe("done");
});

test("an attempt that has outlasted the time for retries stays the only one", async () => {
  const [first, second] = [await holdingNode(), await holdingNode()];
  const failure = failureOf(callerOf([first, second]).call(LARGE, HEDGE));
  const write = await writeAt(first);
  await buffer(write.req);
  first.readiness = "not ready";
  skipTime(WRITE_RETRY_MAX_MS);
  await sleep(2 * HEDGE.hedgeMs);
  write.destroy();
  expect(await failure).toMatchObject({ code: "NO_ANSWER", outcome: "unknown" });
  expect([first.writes.length, second.writes.length]).toEqual([1, 0]);
});

test("a stalled upload is ended before the next attempt, which gets the whole time", async () => {
  const [first, second] = [await holdingNode("frozen"), await holdingNode()];
  const result = callerOf([first, second]).call(HUGE, HEDGE);
  const copy = await writeAt(second);
  await expect(buffer((await writeAt(first)).req)).rejects.toThrow("aborted");
  expect(serverTimeoutMs(copy)).toBeGreaterThan(WRITE_RETRY_MAX_MS);
  await buffer(copy.req);
  respond(copy, "second");
  expect(await result).toBe("second");
});

test("uploads that stall at a ready node are repeated, and are not applied", async () => {
  const node = await holdingNode();
  const failure = await failureOf(callerOf([node], 3_000).call(HUGE));
  expect(failure).toMatchObject({ code: "NO_ANSWER", outcome: "not_applied" });
  expect(node.writes.length).toBeGreaterThan(1);
});

test.each([
  [100, 20_000, 2],
  [MIB, 20_000, 1],
  [MIB, 0, 2],
])(
  "a write of %i bytes with COMMIT_TIMEOUT after %i ms has %i attempt(s)",
  async (bytes, afterMs, attempts) => {
    const node = await holdingNode();
    let hasEnded = false;
    const failure = failureOf(callerOf([node]).call(writeOf(bytes))).finally(
      () => (hasEnded = true),
    );
    const write = await writeAt(node);
    await buffer(write.req);
    skipTime(afterMs);
    respond(write, { code: "COMMIT_TIMEOUT", error: "late", outcome: "unknown" }, 504);
    await until("the call ends or is retried", () => hasEnded || node.writes.length > 1);
    for (const retry of node.writes.slice(1)) {
      respond(retry, { code: "PERMISSION_DENIED", error: "no", outcome: "not_applied" }, 403);
    }
    expect(await failure).toMatchObject({ outcome: "unknown" });
    expect(node.writes).toHaveLength(attempts);
  },
);
