/** A write that a full cache of idempotency results refuses is sent once without its key. */
import type { ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Caller } from "../../src/client/transport/caller.ts";
import type { RefusedResult } from "../../src/core/kv/commands/result.ts";
import { refusalError } from "../../src/service/refusals.ts";
import { until } from "../support/until.ts";
import { failureOf } from "./fixtures.ts";
import { respond, serve } from "./scripted-node.ts";

type Step = (response: ServerResponse) => void;

const WRITE = { kind: "write", method: "PUT", path: "/", json: { value: "v" } } as const;

const cacheIsFull: Step = (response) => {
  const refused = { ok: false, code: "TOO_MANY_REPLIES", revision: 1, current: null };
  const { code, message, outcome, details } = refusalError(refused as RefusedResult);
  respond(response, { code, error: message, outcome, details }, 503);
};
const overloaded: Step = (response) =>
  respond(response, { code: "OVERLOADED", error: "busy", outcome: "not_applied" }, 503);
const reset: Step = (response) => void response.destroy();
const succeed: Step = (response) => respond(response, "done");
const hold: Step = () => {};

/** A node that treats its requests as `steps` say, and lets all further ones succeed. */
async function nodeWith(...steps: readonly Step[]) {
  const requests: ServerResponse[] = [];
  const url = await serve((response) => (steps[requests.push(response) - 1] ?? succeed)(response));
  const keyed = () => requests.map(({ req }) => "idempotency-key" in req.headers);
  return { url, requests, keyed };
}

function callerOf(...nodes: readonly { url: string }[]): Caller {
  const caller = new Caller({ endpoints: nodes.map(({ url }) => url), timeoutMs: 60_000 });
  onTestFinished(() => caller.close());
  return caller;
}

test("the key is omitted if no attempt can have been applied", async () => {
  const node = await nodeWith(overloaded, cacheIsFull);
  expect(await callerOf(node).call(WRITE)).toBe("done");
  expect(node.keyed()).toEqual([true, true, false]);
});

test("the key is kept after an attempt with an unknown outcome", async () => {
  const node = await nodeWith(reset, cacheIsFull, cacheIsFull);
  expect(await callerOf(node).call(WRITE)).toBe("done");
  expect(node.keyed()).toEqual([true, true, true, true]);
});

test("the key is kept beside an attempt that is still running", async () => {
  const node = await nodeWith(hold, cacheIsFull, cacheIsFull);
  expect(await callerOf(node).call(WRITE, { hedgeMs: 50 })).toBe("done");
  expect(node.keyed()).not.toContain(false);
});

test.each([
  ["a reset", reset, "unknown"],
  ["a refusal", overloaded, "not_applied"],
  ["the same refusal", cacheIsFull, "not_applied"],
])("the attempt without a key is not repeated after %s", async (_what, step, outcome) => {
  const node = await nodeWith(cacheIsFull, step);
  expect(await failureOf(callerOf(node).call(WRITE))).toMatchObject({ outcome });
  expect(node.keyed()).toEqual([true, false]);
});

test("the attempt without a key runs alone, at the node that has just responded", async () => {
  const [node, next] = [await nodeWith(cacheIsFull, hold), await nodeWith()];
  const result = callerOf(node, next).call(WRITE, { hedgeMs: 1_000 });
  const last = await until("the node has the second attempt", () => node.requests[1] ?? null);
  await sleep(1_200);
  respond(last, "slow");
  expect(await result).toBe("slow");
  expect(next.requests.filter(({ req }) => req.method === "PUT")).toEqual([]);
});

test("the attempt without a key needs no retry budget", async () => {
  const url = await serve((response) =>
    ("idempotency-key" in response.req.headers ? cacheIsFull : succeed)(response),
  );
  const caller = callerOf({ url });
  const results = await Promise.all(Array.from({ length: 150 }, () => caller.call(WRITE)));
  expect(new Set(results)).toEqual(new Set(["done"]));
});
