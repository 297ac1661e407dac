/** An entry or an event that serves as the `put` of a transaction keeps its expiry. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Entry, QuorateClient } from "../../src/client/index.ts";
import { Cluster } from "../support/cluster.ts";
import { failureOf, LONG_TIMEOUT, take, urlsOf } from "./fixtures.ts";

const HOUR_MS = 3_600_000;

let cluster: Cluster;
let client: QuorateClient;
beforeAll(async () => {
  cluster = await Cluster.start({ size: 1 });
  client = new QuorateClient({ endpoints: urlsOf(cluster), ...LONG_TIMEOUT });
});
afterAll(async () => {
  await client.close();
  await cluster[Symbol.asyncDispose]();
});

const READERS = {
  get: (key: string) => client.get(key),
  list: async (key: string) => (await client.list({ prefix: key })).items[0],
  watch: async (key: string) => {
    const events = client.watch({ key, since: (await client.get(key)).modRevision - 1 });
    const [event] = await take(events, 1);
    await events.return();
    return event;
  },
};

async function copy(entry: Entry, changes: object = {}): Promise<Entry> {
  await client.txn({ success: [{ put: { ...entry, key: "copy", ...changes } }] });
  return client.get("copy");
}

test.for(Object.keys(READERS))("the copy of a result of %s keeps the lease", async (reader) => {
  const { id } = await client.leases.grant(HOUR_MS);
  await client.put("leased", "up", { lease: id });
  expect(await copy(await READERS[reader]("leased"))).toMatchObject({ value: "up", lease: id });
});

test.for(Object.keys(READERS))("the copy of a result of %s keeps the TTL", async (reader) => {
  await client.put("timed", "up", { ttlMs: HOUR_MS });
  const { ttlMs } = await copy(await READERS[reader]("timed"));
  expect(ttlMs).toBeGreaterThan(HOUR_MS / 2);
  expect(ttlMs).toBeLessThanOrEqual(HOUR_MS);
});

test("a program can replace the expiry of an entry", async () => {
  const { id } = await client.leases.grant(HOUR_MS);
  await client.put("timed", "up", { ttlMs: HOUR_MS });
  const entry = await client.get("timed");
  expect((await copy(entry, { ttlMs: 3 * HOUR_MS })).ttlMs).toBeGreaterThan(HOUR_MS);
  expect((await copy(entry, { lease: id })).lease).toBe(id);
  expect((await copy(entry, { keepTtl: true })).lease).toBe(id);
  expect((await copy(entry, { ttlMs: undefined, lease: undefined })).ttlMs).toBeUndefined();
});

test("an entry that is about to expire can still be written", async () => {
  await client.put("timed", "up", { ttlMs: HOUR_MS });
  const put = { ...(await client.get("timed")), ttlMs: 0 };
  expect(await client.txn({ success: [{ put }] })).toMatchObject({ succeeded: true });
});

test("an event whose TTL has ended is refused, and not written without an expiry", async () => {
  await client.put("timed", "up", { ttlMs: HOUR_MS });
  const event = await READERS.watch("timed");
  await client.delete("timed");
  expect(await failureOf(copy(event))).toMatchObject({ code: "LEASE_NOT_FOUND" });
});
