/** `update` and `updateJson` apply each change exactly once, or reject. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import type { QuorateClient } from "../../src/client/index.ts";
import { faultyLink } from "../support/faulty-link.ts";
import { LONG_TIMEOUTS } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";
import { clientOf, clusterAndClient, failureOf } from "./fixtures.ts";

let client: QuorateClient;
let end: () => Promise<void>;
beforeAll(async () => {
  ({ client, end } = await clusterAndClient({ size: 1, settings: LONG_TIMEOUTS }));
});
afterAll(() => end());

const append = (value: string | null) => `${value ?? ""}x`;
const valueOf = async (key: string) => (await client.get(key))?.value;

test("the result is that of the put, with the new value", async () => {
  expect(await client.update("new", append)).toMatchObject({ value: "x", created: true });
  const result = await client.update("new", async (value) => append(value));
  expect(result).toMatchObject({ value: "xx", version: 2, created: false });
  expect((await client.get("new"))?.modRevision).toBe(result.revision);
});

test("50 clients update one key ten times each", { timeout: 120_000 }, async () => {
  const updates = Array.from({ length: 50 }, async () => {
    const own = clientOf({ endpoints: client.endpoints, timeoutMs: 60_000 });
    for (let left = 10; left > 0; left--) await own.updateJson<number>("sum", (n) => (n ?? 0) + 1);
  });
  await Promise.all(updates);
  expect(await client.get("sum")).toMatchObject({ value: "500", version: 500 });
});

test("one client's parallel updates of a key take turns, without conflicts", async () => {
  const change = vi.fn((list, item) => [...(list ?? []), item]);
  const items = Array.from({ length: 50 }, (_, item) => item);
  await Promise.all(items.map((item) => client.updateJson("turns", (list) => change(list, item))));
  expect(await client.getJson("turns")).toEqual(items);
  expect(change).toHaveBeenCalledTimes(items.length);
});

test("the wait for a turn ends with the timeout, the signal or the client", async () => {
  const own = clientOf({ endpoints: client.endpoints, timeoutMs: 60_000 });
  const [isRunning, mayEnd] = [Promise.withResolvers(), Promise.withResolvers()];
  const first = failureOf(own.update("held", () => (isRunning.resolve(), mayEnd.promise)));
  await isRunning.promise;
  const change = vi.fn(append);
  const controller = new AbortController();
  const aborted = own.update("held", change, { signal: controller.signal });
  const closed = failureOf(own.update("held", change));
  controller.abort(new Error("stop"));
  await expect(aborted).rejects.toThrow("stop");
  const late = await failureOf(own.update("held", change, { timeoutMs: 50 }));
  await own.close();
  expect(late).toMatchObject({ code: "NO_ANSWER", outcome: "not_applied" });
  expect(late.message).toContain('"held"');
  expect(await closed).toMatchObject({ code: "CLOSED", outcome: "not_applied" });
  mayEnd.resolve("x");
  await first;
  expect(change).not.toHaveBeenCalled();
});

test("a change that never ends does not block its key", async () => {
  void client.update("hung", () => new Promise(() => {}));
  expect(await client.update("hung", append)).toMatchObject({ value: "x" });
});

test("two changes may update each other's keys", async () => {
  const nested = (key, other) => {
    const change = vi.fn(append).mockImplementationOnce(async (value) => {
      await client.update(other, append);
      return append(value);
    });
    return client.update(key, change);
  };
  await Promise.all([nested("left", "right"), nested("right", "left")]);
  expect([await valueOf("left"), await valueOf("right")]).toEqual(["xx", "xx"]);
});

test("an update that fails passes its turn on", async () => {
  const failed = client.update("passed", () => Promise.reject(new Error("no")));
  const next = client.update("passed", append);
  await expect(failed).rejects.toThrow("no");
  expect(await next).toMatchObject({ value: "x" });
});

test("a key that is deleted and created again is a conflict", async () => {
  await client.put("again", "old");
  await client.update("again", async (value) => {
    if (value === "old") await client.delete("again").then(() => client.put("again", "new"));
    return append(value);
  });
  expect(await valueOf("again")).toBe("newx");
});

test("a key that expires between the read and the write counts as missing", async () => {
  await client.put("brief", "old", { ttlMs: 2_000 });
  const seen: unknown[] = [];
  await client.update("brief", async (value) => {
    seen.push(value);
    await until("the key expires", async () => (await client.get("brief")) === null);
    return append(value);
  });
  expect([seen, await valueOf("brief")]).toEqual([["old", null], "x"]);
});

test("the key keeps its TTL or lease, unless an option sets one", async () => {
  const { id } = await client.leases.grant(600_000);
  await client.update("life", append, { ttlMs: 60_000 });
  await client.update("life", append);
  expect((await client.get("life"))?.ttlMs).toBeLessThanOrEqual(60_000);
  await client.update("life", append, { lease: id });
  await client.update("life", append);
  expect(await client.get("life")).toMatchObject({ value: "xxxx", lease: id });
});

test("a lost response does not apply the change again, even after another write", async () => {
  let puts = 0;
  const { url } = await faultyLink(client.endpoints[0], async ({ method }) => {
    if (method !== "PUT") return;
    if (++puts === 1) return "lose";
    await client.update("lost", (value) => `${value}y`);
  });
  const change = vi.fn(append);
  expect((await clientOf({ endpoints: [url] }).update("lost", change)).value).toBe("x");
  expect([change.mock.calls.length, await valueOf("lost")]).toEqual([1, "xy"]);
});

test("an outcome that stays unknown rejects, and the change is applied once", async () => {
  const { url } = await faultyLink(client.endpoints[0], ({ method }) =>
    method === "PUT" ? "lose" : undefined,
  );
  const change = vi.fn(append);
  const update = clientOf({ endpoints: [url] }).update("unknown", change, { timeoutMs: 2_000 });
  expect(await failureOf(update)).toMatchObject({ outcome: "unknown" });
  expect([change.mock.calls.length, await valueOf("unknown")]).toEqual([1, "x"]);
});

test("endless conflicts end with an error that names the key", async () => {
  const change = async () => (await client.put("busy", "theirs")) && "mine";
  expect(await failureOf(client.update("busy", change, { timeoutMs: 3_000 }))).toMatchObject({
    code: "PRECONDITION_FAILED",
    outcome: "not_applied",
    message: expect.stringContaining('"busy"'),
  });
  expect(await valueOf("busy")).toBe("theirs");
});

test("a change may take longer than the timeout", async () => {
  await client.update("slow", () => sleep(2_100, "done"), { timeoutMs: 2_000 });
  expect(await valueOf("slow")).toBe("done");
});

test("nothing is written if the change throws, returns nothing or is aborted", async () => {
  const conflicting = () => client.put("other", "", { ifVersion: 9 }).then(() => "x");
  const change = vi.fn(conflicting);
  expect(await failureOf(client.update("none", change))).toMatchObject({ details: { version: 0 } });
  expect(change).toHaveBeenCalledOnce();
  await expect(client.update("none", () => undefined)).rejects.toThrow(TypeError);
  await expect(client.updateJson("none", () => undefined)).rejects.toThrow(TypeError);
  const controller = new AbortController();
  const abort = () => {
    controller.abort(new Error("stop"));
    return "x";
  };
  await expect(client.update("none", abort, { signal: controller.signal })).rejects.toThrow("stop");
  expect(await client.get("none")).toBeNull();
});

test.for([
  ["update", Buffer.from([0xff, 0]), "INEXACT_VALUE"],
  ["updateJson", Buffer.from('"\xff"', "latin1"), "INEXACT_VALUE"],
  ["updateJson", Buffer.from('{"id":9007199254740993}'), "INEXACT_VALUE"],
  ["updateJson", Buffer.from('{"id":9007199254740993.0}'), "INEXACT_VALUE"],
  ["updateJson", Buffer.from('{"balance":1.000000000000000001}'), "INEXACT_VALUE"],
  ["updateJson", Buffer.from('{"limit":1e999}'), "INEXACT_VALUE"],
  ["updateJson", Buffer.from('{"step":1e-999}'), "INEXACT_VALUE"],
  ["updateJson", Buffer.from("9007199254740993"), "INEXACT_VALUE"],
  ["updateJson", Buffer.from("[-9007199254740993]"), "INEXACT_VALUE"],
  ["updateJson", Buffer.from("[1,1.5E+999]"), "INEXACT_VALUE"],
  ["updateJson", Buffer.from("[\n\t4e-324]"), "INEXACT_VALUE"],
  ["updateJson", Buffer.from("{"), "NOT_JSON"],
])("%s leaves a value alone that it would damage: %s", async ([method, bytes, code]) => {
  await client.put("exact", bytes);
  expect(await failureOf(client[method]("exact", (value) => value))).toMatchObject({ code });
  expect((await client.get("exact"))?.bytes).toEqual(bytes);
});

test("updateJson accepts the large numbers that JavaScript has written", async () => {
  const value = [2 ** 60, 1e30, "9007199254740993"];
  await client.putJson("large", value);
  expect((await client.updateJson("large", (same) => same)).value).toEqual(value);
});

test("updateJson accepts the notations that other languages use for a double", async () => {
  const text = "[1.0, 1.50, -0.0, 0e5, 2.5E-3, 1e+06, 100, 0.10000000000000001, 5e-324]";
  await client.put("notations", text);
  expect((await client.updateJson("notations", (same) => same)).value).toEqual(JSON.parse(text));
});
