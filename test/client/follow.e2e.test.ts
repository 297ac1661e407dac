/** `follow` and `followPrefix`: local copies of keys that a watch keeps up to date. */
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { until } from "../support/until.ts";
import { sized } from "../support/sized.ts";
import { behindProxy, clientOf, clusterAndClient, failureOf } from "./fixtures.ts";

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
let count = 0;
let key: string;

beforeAll(async () => {
  fixture = await clusterAndClient({ size: sized(1, 3) });
});
beforeEach(() => {
  key = `f${++count}/a`;
});
afterAll(() => fixture.end());

test("follow() returns the current value, and yields each change until closed", async () => {
  const { client } = fixture;
  await client.put(key, "1");
  const followed = await client.follow(key);
  expect([followed.value, followed.isStale]).toEqual(["1", false]);
  const seen: (string | null)[] = [];
  const reading = (async () => {
    for await (const value of followed) seen.push(value);
  })();
  const sees = (value: string | null) =>
    until(`${value} is seen`, () => seen.at(-1) === value && followed.value === value);
  await sees("1");
  await client.put(key, "1"); // An unchanged value must not be yielded.
  await client.put(key, "2");
  await sees("2");
  await client.delete(key);
  await sees(null);
  followed.close();
  await reading;
  expect(seen).toEqual(["1", "2", null]);
});

test("followPrefix is stale during an outage, and catches up afterwards", async () => {
  const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
  const client = clientOf({ endpoints: [endpoint] });
  const prefix = key.slice(0, -1);
  await fixture.client.put(key, "1");
  const followed = await client.followPrefix(prefix);
  onTestFinished(() => followed.close());
  const values = () => Array.from(followed.value.values(), ({ value }) => value).join();
  expect(values()).toBe("1");
  proxy.close();
  await until("the value is stale", () => followed.isStale);
  // Writes through the watched node, so that it has applied them when the watch resumes.
  const direct = clientOf({ endpoints: fixture.client.endpoints.slice(0, 1) });
  await direct.delete(key);
  await direct.put(`${prefix}b`, "2");
  await direct.put(`${prefix}c`, "3");
  expect(values()).toBe("1");
  await proxy.listen(Number(new URL(endpoint).port));
  await until("the value is current again", () => !followed.isStale);
  expect(values()).toBe("2,3");
});

test("iterators reject with CLOSED when the client is closed", async () => {
  const client = clientOf({ endpoints: fixture.client.endpoints });
  const followed = await client.follow(key);
  const iterator = followed[Symbol.asyncIterator]();
  expect(await iterator.next()).toEqual({ done: false, value: null });
  const next = failureOf(iterator.next());
  await client.close();
  expect(await next).toMatchObject({ code: "CLOSED" });
  expect(followed.isStale).toBe(true);
  expect(await failureOf(client.follow(key))).toMatchObject({ code: "CLOSED" });
});
