/** A client with many requests in progress, whose node fails. The nodes are scripted servers. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { Caller } from "../../src/client/transport/caller.ts";
import { QuorateError } from "../../src/client/error.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { respond, serve } from "./scripted-node.ts";

const READ = { kind: "read", method: "GET", path: "/" } as const;
/** More than the retry budget allows in a burst. */
const CALLS = 150;

/** The first node holds its requests until the test ends them. The second responds at once. */
async function twoNodes(): Promise<{ caller: Caller; held: ServerResponse[] }> {
  const held: ServerResponse[] = [];
  const first = await serve((response) => held.push(response));
  const second = await serve((response) => respond(response, "second"));
  const endpoints = [first, second];
  const caller = new Caller({ endpoints, timeoutMs: 300_000, maxConnections: CALLS });
  onTestFinished(() => caller.close());
  return { caller, held };
}

test.each([
  ["a reset", CALLS],
  ["NO_LEADER", CALLS],
  ["SHUTTING_DOWN", CALLS],
  ["OVERLOADED", 100],
])("after %s, %i requests move to the next node", async (code, moved) => {
  const { caller, held } = await twoNodes();
  const calls = Promise.allSettled(Array.from({ length: CALLS }, () => caller.call(READ)));
  await until("the node has all requests", () => held.length === CALLS);
  for (const response of held) {
    if (code === "a reset") response.destroy();
    else respond(response, { code, error: "no", outcome: "not_applied" }, 503);
  }
  expect((await calls).filter(({ status }) => status === "fulfilled")).toHaveLength(moved);
});

const WRITE = { kind: "write", method: "PUT", path: "/" } as const;

/** A call to a node that holds its requests. Resolves once a second attempt has arrived. */
async function slowCall(call) {
  const held: ServerResponse[] = [];
  const caller = new Caller({
    endpoints: [await serve((each) => held.push(each))],
    timeoutMs: 20_000,
  });
  onTestFinished(() => caller.close());
  const result = caller.call(call, { hedgeMs: 20 }).catch((error) => error);
  await until("the node has two attempts", () => held.length >= 2);
  return { result, held };
}

test.each([READ, WRITE])("a slow $kind succeeds by its first attempt", async (call) => {
  const { result, held } = await slowCall(call);
  const keys = held.map(({ req }) => req.headers["idempotency-key"]);
  expect(new Set(keys).size).toBe(1);
  respond(held[0], "first");
  expect(await result).toBe("first");
  await until("the other attempt is canceled", () => held[1].destroyed);
});

test.each([
  ["PRECONDITION_FAILED", 412, "not_applied"],
  ["PERMISSION_DENIED", 403, "unknown"],
])("%s for a slow attempt ends the call", async (code, status, outcome) => {
  const { result, held } = await slowCall(WRITE);
  respond(held[0], { code, error: "no", outcome: "not_applied" }, status);
  expect(await result).toMatchObject({ code, outcome });
});

test("a call waits for its slow attempt after the later ones have failed", async () => {
  const held: ServerResponse[] = [];
  const first = await serve((response) =>
    held.length === 0 ? held.push(response) : response.destroy(),
  );
  const caller = new Caller({ endpoints: [first], timeoutMs: 20_000 });
  onTestFinished(() => caller.close());
  // Other calls use up the retry budget, so the failure of the second attempt is final.
  const slow = caller.call(WRITE, { hedgeMs: 20 });
  await until("the node has the request", () => held.length === 1);
  await Promise.allSettled(Array.from({ length: CALLS }, () => caller.call(READ)));
  respond(held[0], "first");
  expect(await slow).toBe("first");
});

test("a call that waits for its slow attempt rejects with the reason of its signal", async () => {
  let count = 0;
  const url = await serve((response) => count++ > 0 && response.destroy());
  const caller = new Caller({ endpoints: [url], timeoutMs: 20_000 });
  onTestFinished(() => caller.close());
  const stop = new AbortController();
  const result = caller.call(WRITE, { hedgeMs: 20, signal: stop.signal }).catch((error) => error);
  await until("the node has a second attempt", () => count >= 2);
  // Other calls use up the retry budget, so only the slow attempt is left.
  await Promise.allSettled(Array.from({ length: CALLS }, () => caller.call(READ)));
  // The signal of a lost lock has such a reason. It says nothing about this write.
  const facts = { code: "LEASE_NOT_FOUND", outcome: "not_applied", retryable: false } as const;
  stop.abort(new QuorateError("the lock is lost", facts));
  expect(await result).toBe(stop.signal.reason);
});

test("a call that cannot be repeated gets its whole timeout", async () => {
  const url = await serve((response) =>
    respond(response, response.req.headers["quorate-timeout-ms"]),
  );
  const caller = new Caller({ endpoints: [url], timeoutMs: 60_000 });
  onTestFinished(() => caller.close());
  expect(Number(await caller.call({ ...WRITE, kind: "once" }))).toBeGreaterThan(30_000);
});

test("new requests avoid a silent node until it responds", async () => {
  const { caller, held } = await twoNodes();
  const slow = caller.call(READ);
  await until("the node has the request", () => held.length === 1);
  const probe = () => caller.call(READ, { signal: AbortSignal.timeout(400) }).catch(() => null);
  expect(await until("a request gets a response", probe, 30_000)).toBe("second");
  respond(held.splice(0)[0] as ServerResponse, "first");
  expect(await slow).toBe("first");
  expect(await probe()).toBeNull();
});

test("new requests stay at a slow node if the next one is frozen", async () => {
  const [held, frozen] = [[], []];
  const endpoints = await Promise.all([held, frozen].map((all) => serve((each) => all.push(each))));
  const caller = new Caller({ endpoints, timeoutMs: 300_000 });
  onTestFinished(() => caller.close());
  await until("the client has tried the frozen node twice", () => {
    void caller.call(READ).catch(() => null);
    return frozen.length > 1;
  });
  expect(new Set(frozen.map(({ req }) => req.url))).toEqual(new Set(["/readyz"]));
});

test("a call outlasts a short restart of its only endpoint", async () => {
  const [port] = await freePorts(1);
  const server = createServer((_, response) => {
    server.removeAllListeners("request").on("request", (_, next) => respond(next, "back"));
    server.close();
    response.destroy();
    setTimeout(() => server.listen(port, "127.0.0.1"), 30);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(port, "127.0.0.1"), "listening");
  const caller = new Caller({ endpoints: [`http://127.0.0.1:${port}`], timeoutMs: 20_000 });
  onTestFinished(() => caller.close());
  expect(await caller.call(WRITE)).toBe("back");
});
