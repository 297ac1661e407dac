/** Client watches against real nodes, including node failures and compaction. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { QuorateClient, type WatchEvent } from "../../src/client/index.ts";
import { until } from "../support/until.ts";
import { sized } from "../support/sized.ts";
import {
  watchStarted,
  clientOf,
  clusterAndClient,
  failureOf,
  killForTest,
  take,
  urlsOf,
} from "./fixtures.ts";

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
let client: QuorateClient;
let count = 0;
let prefix: string;

beforeAll(async () => {
  fixture = await clusterAndClient();
  ({ client } = fixture);
});

beforeEach(() => {
  prefix = `w${++count}/`;
});

afterAll(() => fixture.end());

test("delivers put, delete and expire events with previous values", async () => {
  const events = client.watch({ prefix, previous: true });
  await watchStarted(events);
  const put = await client.put(`${prefix}a`, "1");
  await client.put(`${prefix}a`, new Uint8Array([255]), { ttlMs: 200 });
  await client.put(`other-${prefix}`, "x");
  await client.put(`${prefix}b`, "2");
  const gone = await client.delete(`${prefix}b`);
  const found = await take(events, 5);
  const received = found.map((event) => `${event.type} ${"key" in event ? event.key : ""}`);
  const { revision } = put;
  expect(found[0]).toMatchObject({ type: "put", value: "1", revision, previous: null });
  expect(found[1]).toMatchObject({ previous: { value: "1", version: 1 }, version: 2 });
  const deleted = found.find(({ type }) => type === "delete");
  expect(deleted).toMatchObject({ revision: gone.revision, previous: { value: "2" } });
  expect(received).toContain(`expire ${prefix}a`);
  await events.return?.();
});

test("filters by key and event type", async () => {
  const events = client.watch({ key: `${prefix}a`, events: ["delete"] });
  await watchStarted(events);
  for (const key of ["a", "ab"]) await client.put(prefix + key, "v");
  for (const key of ["ab", "a"]) await client.delete(prefix + key);
  expect(await take(events, 1)).toMatchObject([{ type: "delete", key: `${prefix}a` }]);
  await events.return?.();
});

test("initial: true sends existing keys, a synced event, then changes without a gap", async () => {
  await client.put(`${prefix}a`, "1");
  const { revision } = await client.put(`${prefix}b`, "2");
  const events = client.watch({ prefix, initial: true });
  const first = await take(events, 1);
  await client.put(`${prefix}a`, "later");
  const rest = await take(events, 3);
  expect([...first, ...rest]).toMatchObject([
    { type: "put", key: `${prefix}a`, value: "1" },
    { type: "put", key: `${prefix}b`, value: "2", revision },
    { type: "synced" },
    { type: "put", key: `${prefix}a`, value: "later" },
  ]);
  await events.return?.();
  const one = client.watch({ key: `${prefix}b`, initial: true });
  expect(await take(one, 2)).toMatchObject([{ key: `${prefix}b` }, { type: "synced" }]);
  await one.return?.();
});

test("a slow consumer misses no events", async () => {
  const events = client.watch({ prefix });
  await watchStarted(events);
  const value = "v".repeat(50_000);
  for (let at = 0; at < 300; at += 10) {
    const puts = Array.from({ length: 10 }, (_, i) => ({ put: { key: `${prefix}${i}`, value } }));
    await client.txn({ success: puts });
  }
  const found = await take(events, 300);
  expect(new Set(found.map(({ revision }) => revision)).size).toBe(30);
  await events.return?.();
});

test("a pending next() settles on return(), on abort, and when the client is closed", async () => {
  const quiet = client.watch({ prefix });
  await watchStarted(quiet);
  const waiting = quiet.next();
  await quiet.return?.();
  expect(await waiting).toEqual({ done: true, value: undefined });
  const stop = new AbortController();
  const reason = new Error("enough");
  const stopped = client.watch({ prefix, signal: stop.signal });
  await watchStarted(stopped);
  const next = stopped.next();
  stop.abort(reason);
  await expect(next).rejects.toBe(reason);
  const other = new QuorateClient({ endpoints: urlsOf(fixture.cluster) });
  const closed = other.watch({ prefix });
  await watchStarted(closed);
  const last = failureOf(closed.next());
  await other.close();
  expect(await last).toMatchObject({ code: "CLOSED" });
});

/** The delay between writes while no test waits for them, to leave CPU for starting nodes. */
const IDLE_PAUSE_MS = sized(50, 0);

/** Writes pairs of keys, one pair per transaction, until it is stopped. */
class PairWriter {
  written = 0;
  #isStopped = false;
  #target = 0;
  readonly #client: QuorateClient;
  readonly #done: Promise<void>;

  constructor(client: QuorateClient) {
    this.#client = client;
    this.#done = this.#run();
  }

  async more(pairs: number): Promise<void> {
    const target = this.written + pairs;
    // Raises the target further than needed, so that a write is in flight during the test's next
    // step.
    this.#target = target + 5;
    await until(`${pairs} more pairs are written`, () => this.written >= target);
  }

  async stop(): Promise<number> {
    this.#isStopped = true;
    await this.#done;
    return this.written;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const value = String(this.written);
      const puts = ["a", "b"].map((name) => ({ put: { key: prefix + name, value } }));
      await this.#client.txn({ success: puts }, { timeoutMs: 20_000 });
      this.written += 1;
      if (this.written > this.#target) await sleep(IDLE_PAUSE_MS);
    }
  }
}

test("no event is lost or repeated when the leader and the watched node are killed", async () => {
  const { cluster } = fixture;
  const [reading] = await cluster.followers();
  if (reading === undefined) throw new Error("no followers");
  const others = urlsOf(cluster).filter((url) => url !== reading.url);
  const watcher = clientOf({ endpoints: [reading.url, ...others] });
  const found: WatchEvent[] = [];
  const events = watcher.watch({ prefix });
  await watchStarted(events);
  const collecting = (async () => {
    for await (const event of events) if (event.type === "put") found.push(event);
  })();
  const writer = new PairWriter(client);
  onTestFinished(async () => {
    await writer.stop();
  });
  await writer.more(30);
  const leader = await cluster.leader();
  await killForTest(cluster, leader);
  await writer.more(30);
  leader.start();
  await cluster.ready();
  await killForTest(cluster, reading);
  await writer.more(30);
  const pairs = await writer.stop();
  await until("all events arrive", () => found.length >= 2 * pairs);
  const wanted = Array.from({ length: pairs }, (_, at) => [`a=${at}`, `b=${at}`]).flat();
  const received = found.map((event) =>
    event.type === "put" ? `${event.key}=${event.value}` : "",
  );
  expect(received).toEqual(wanted.map((pair) => prefix + pair));
  const revisions = found.map(({ revision }) => revision);
  expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
  expect(new Set(revisions).size).toBe(pairs);
  await events.return?.();
  await collecting;
});

test("the since option delivers later changes, and rejects a future revision", async () => {
  const { revision } = await client.put(`${prefix}a`, "1");
  const second = await client.put(`${prefix}a`, "2");
  const events = client.watch({ prefix, since: revision });
  expect(await take(events, 1)).toMatchObject([{ value: "2", revision: second.revision }]);
  await events.return?.();
  const future = client.watch({ prefix, since: second.revision + 1_000_000 });
  expect(await failureOf(future.next())).toMatchObject({ code: "REVISION_IN_FUTURE", status: 400 });
});

describe("compacted history", () => {
  let single: Awaited<ReturnType<typeof clusterAndClient>>;
  beforeAll(async () => {
    single = await clusterAndClient({ size: 1 });
  });
  afterAll(() => single.end());

  /** Writes `count` values of 1 MiB to the same key. */
  async function fill(count: number): Promise<number> {
    const value = new Uint8Array(1024 * 1024);
    let revision = 0;
    for (let at = 0; at < count; at++) ({ revision } = await single.client.put("large", value));
    return revision;
  }

  async function compact(revision: number): Promise<void> {
    const body = JSON.stringify({ revision });
    const headers = { "content-type": "application/json" };
    const [url = ""] = urlsOf(single.cluster);
    const response = await fetch(`${url}/v1/admin/compact`, { method: "POST", headers, body });
    expect(response.status).toBe(200);
  }

  test("a watch that falls behind a compaction gets a reset, and continues", async () => {
    const { client: alone } = single;
    await alone.put("small", "v");
    const events = alone.watch({ prefix: "" });
    await watchStarted(events);
    // This exceeds all buffers between the node and the client.
    const last = await fill(40);
    await compact(last);
    const found: WatchEvent[] = [];
    while (found.at(-1)?.type !== "synced") found.push(...(await take(events, 1)));
    const types = found.map(({ type }) => type);
    const reset = types.indexOf("reset");
    expect(reset).toBeLessThan(40);
    expect(types.slice(reset)).toEqual(["reset", "put", "put", "synced"]);
    expect(found.slice(reset + 1)).toMatchObject([
      { key: "large", revision: last },
      { key: "small" },
      { revision: last },
    ]);
    await alone.delete("small");
    expect(await take(events, 1)).toMatchObject([{ type: "delete", key: "small" }]);
    await events.return?.();
  });

  test("a watch or a read of a compacted revision rejects with REVISION_COMPACTED", async () => {
    const { client: alone } = single;
    const { revision } = await alone.put("first", "v");
    await compact(await fill(3));
    const error = await failureOf(alone.watch({ prefix: "", since: revision }).next());
    expect(error).toMatchObject({ code: "REVISION_COMPACTED", status: 410 });
    expect(await failureOf(alone.get("large", { revision }))).toMatchObject({
      code: "REVISION_COMPACTED",
    });
  });
});
