/** The hub bounds how much it encodes, holds and reads at a time, for any keys and values (K8). */
import { describe, expect, test, vi } from "vitest";
import { encodeEvents } from "../../src/http/routes/sse.ts";
import { prefixRange } from "../../src/kv/mvcc/query.ts";
import type { Fragment } from "../../src/watch/batch.ts";
import { watchLimits } from "../../src/watch/limits.ts";
import { apply, key } from "../kv/fixtures.ts";
import { memoryInUse } from "../support/memory-in-use.ts";
import { type Asked, Client, World } from "./world.ts";

const SOME_MS = 1_000;
const VALUE_BYTES = 1024 * 1024;
/** The worst case for JSON, which escapes each of these bytes as six. */
const CONTROL = "\u0001".repeat(VALUE_BYTES);

/** A client that records fragment sizes, and keeps only the start of the last fragment. */
class Scale extends Client {
  readonly sizes: number[] = [];
  count = 0;
  last = Buffer.alloc(0);

  override events(fragment: Fragment): boolean {
    const bytes = fragment.encoded(encodeEvents);
    this.sizes.push(bytes.length);
    this.count += fragment.events.length;
    this.last = Buffer.from(bytes.subarray(0, 40));
    return true;
  }
}

describe("event delivery", () => {
  test("a revision larger than the maximum string length is sent one event at a time", () => {
    const world = new World();
    const names = Array.from({ length: 90 }, (_, at) => `key-${at}`);
    for (const name of names) world.put(name, CONTROL);
    const { revision } = world.store;
    world.transact(names.map((name) => ({ name, value: null })));
    const client = new Scale();
    world.openFor(client, { since: revision });
    for (let turns = 0; turns < 300 && client.count < 90; turns++) {
      const before = client.sizes.length;
      world.clock.turn();
      expect(client.sizes.length - before).toBeLessThanOrEqual(1);
    }
    expect(client.sizes).toHaveLength(90);
    expect(Math.max(...client.sizes)).toBeLessThan(6.1 * VALUE_BYTES);
    expect(client.last.toString()).toMatch(new RegExp(`^id: ${revision + 1}\nevent: delete\n`));
  });

  test("sent fragments are freed while other watchers are still waiting", () => {
    const world = new World();
    const name = "w".repeat(12);
    const watchers = Array.from(name, () => new Scale());
    // Each watcher has its own selection, so none shares encoded events with another.
    for (const [at, client] of watchers.entries()) {
      world.openFor(client, { selection: prefixRange(key(name.slice(0, at + 1))) });
    }
    world.clock.pass(SOME_MS);
    world.put(name, CONTROL);
    const before = memoryInUse();
    const told = () => watchers.filter(({ count }) => count > 0).length;
    for (let turns = 0; turns < 100 && told() < name.length - 1; turns++) world.clock.turn();
    expect(told()).toBe(name.length - 1);
    expect(memoryInUse() - before).toBeLessThan(3 * 6 * VALUE_BYTES);
  });

  test("a large range delete is sent in bounded fragments", () => {
    const world = new World();
    const total = 20_000;
    for (let at = 0; at < total; at++) world.put(`m/${at}`, "v");
    const watchers = [new Scale(), new Scale()];
    const [live, late] = watchers;
    if (live === undefined || late === undefined) return;
    world.openFor(live, { since: world.store.revision });
    world.clock.pass(SOME_MS);
    const { revision } = world.store;
    const range = { key: key("m/"), end: key("m0"), returnPrevious: false };
    const success = [{ type: "delete" as const, ...range }];
    apply(world.store, { type: "txn", compares: [], success, failure: [] });
    // The number of events in a fragment is limited even if the message size allows more.
    world.openFor(late, { since: revision, messageBytes: 3 * VALUE_BYTES });
    for (let turns = 0; turns < 1_000 && late.count + live.count < 2 * total; turns++) {
      world.clock.pass(watchLimits.roundMs);
    }
    for (const { count, sizes, last } of watchers) {
      expect(count).toBe(total);
      expect(sizes.length).toBeGreaterThan(1);
      expect(Math.max(...sizes)).toBeLessThan(2 * watchLimits.sliceBytes);
      expect(last.toString()).toMatch(/^event: delete\n/);
    }
  });

  test("the fragment size limit counts the overhead of each event", () => {
    const sliceBytes = 8 * 1024;
    const world = new World({ sliceBytes });
    for (let at = 0; at < 1_000; at++) world.put(`${at}`, "v");
    const client = new Scale();
    world.openFor(client, { since: 1 });
    for (let turns = 0; turns < 1_000; turns++) world.clock.pass(watchLimits.roundMs);
    expect(client.count).toBe(1_000);
    expect(Math.max(...client.sizes)).toBeLessThan(2 * sliceBytes);
  });

  test.for([
    { watchers: 50, pauseMs: 10 },
    { watchers: 200, pauseMs: 20 },
    { watchers: 1_200, pauseMs: 30 },
  ])(
    "$watchers watchers of a busy key get a message every $pauseMs ms",
    ({ watchers, pauseMs }) => {
      const world = new World();
      const clients = Array.from({ length: watchers }, () => new Scale());
      for (const client of clients) world.openFor(client, { since: world.store.revision });
      world.clock.pass(SOME_MS);
      const all = (count: number) => clients.every((client) => client.count === count);
      world.put("busy", "first");
      world.clock.pass(1);
      expect(all(1)).toBe(true);
      for (let ms = 0; ms < 60; ms++) {
        world.put("busy", "v");
        world.clock.pass(1);
      }
      expect(all(61)).toBe(true);
      expect(new Set(clients.map(({ sizes }) => sizes.length))).toEqual(
        new Set([1 + 60 / pauseMs]),
      );
    },
  );

  test("a larger message size batches more events into each write", () => {
    const world = new World();
    for (let at = 0; at < 8; at++) world.put("large", "v".repeat(VALUE_BYTES / 5));
    const selection = { withPrevious: false };
    const counts = [{}, { messageBytes: VALUE_BYTES }].map((more) => {
      const client = new Scale();
      world.openFor(client, { selection, since: 1, ...more });
      world.clock.pass(SOME_MS);
      expect(client.count).toBe(8);
      return client.sizes.length;
    });
    expect(counts).toEqual([8, 3]);
  });

  test("a slow watcher continues mid-revision, and only a revision's last event has an id", () => {
    const world = new World({ sliceBytes: 20 });
    const asked = world.open();
    const late = world.open({}, 1);
    world.clock.pass(SOME_MS);
    for (const { client } of [asked, late]) client.room = 1;
    const changes = Array.from({ length: 30 }, (_, at) => ({ name: `k${at}`, value: "v" }));
    world.transact(changes);
    world.put("after", "v");
    world.clock.pass(SOME_MS);
    const puts = ({ client }: Asked) =>
      client.reader.messages.filter(({ event }) => event === "put");
    expect(puts(asked).length).toBeLessThan(30);
    expect(puts(asked).at(-1)?.id).toBeNull();
    for (let drains = 0; drains < 40; drains++) {
      for (const { client } of [asked, late]) client.drain(1);
      world.clock.pass(10);
    }
    for (const each of [asked, late]) expect(world.problems(each, 3)).toEqual([]);
    expect(puts(asked).map(({ id }) => id)).toEqual([...Array(29).fill(null), 2, 3]);
  });

  test("watchers that catch up from the history share encoded fragments", () => {
    const world = new World({ sliceBytes: 20 });
    world.transact(Array.from({ length: 30 }, (_, at) => ({ name: `k${at}`, value: "v" })));
    const [one, other] = [world.open({}, 1), world.open({}, 1)];
    world.clock.pass(SOME_MS);
    expect(one.client.chunks.length).toBeGreaterThan(2);
    for (const [at, chunk] of one.client.chunks.entries()) {
      expect(other.client.chunks[at]).toBe(chunk);
    }
  });

  test("one turn encodes a bounded number of bytes for many selections", () => {
    const world = new World();
    const clients = Array.from({ length: 20 }, (_, at) => {
      const client = new Scale();
      world.openFor(client, { selection: prefixRange(key("k".repeat(at))) });
      return client;
    });
    world.clock.pass(SOME_MS);
    world.put("k".repeat(20), "v".repeat(watchLimits.sliceBytes));
    const told = () => clients.filter(({ count }) => count > 0).length;
    const counts = [1, 2, 3].map(() => {
      world.clock.turn();
      return told();
    });
    expect(counts).toEqual([1, 2, 3]);
    world.clock.pass(SOME_MS);
    expect(told()).toBe(20);
  });

  test("NO_LEADER is sent at an event boundary, even in the middle of a revision", () => {
    const world = new World({ sliceBytes: 20 });
    const asked = world.open();
    world.clock.pass(SOME_MS);
    asked.client.room = 2;
    world.transact(Array.from({ length: 30 }, (_, at) => ({ name: `k${at}`, value: "v" })));
    world.clock.pass(SOME_MS);
    world.isLed = false;
    world.clock.pass(12_000);
    const { messages } = asked.client.reader;
    expect(messages.at(-1)?.data).toMatchObject({ code: "NO_LEADER" });
    // The last event has no id, so the client resumes from the previous revision.
    expect(messages.at(-2)).toMatchObject({ id: null, event: "put" });
    expect(world.problems(asked)).toEqual([]);
    asked.client.drain(5);
    world.clock.pass(SOME_MS);
    expect(asked.client.reader.messages).toBe(messages);
    expect(messages.at(-1)?.event).toBe("error");
  });
});

test("a large revision under many overlapping ranges is read a few groups at a time", () => {
  const world = new World({ eventsMax: 500 });
  const ranges = Array.from({ length: 100 }, (_, at) => ({ key: key("a"), end: key(`z${at}`) }));
  // `kinds.has` is called once for each event that is created.
  const kinds = new Set(["put"]);
  const watches = ranges.map((range) => world.open({ ...range, kinds }));
  world.clock.pass(SOME_MS);
  const added = vi.spyOn(kinds, "has");
  const perStep = (step: () => unknown) => {
    added.mockClear();
    step();
    return added.mock.calls.length;
  };
  const puts = Array.from({ length: 100 }, (_, at) => ({ name: `k${at}`, value: "v" }));
  const counts = [perStep(() => world.transact(puts))];
  while (counts.length < 100) counts.push(perStep(() => world.clock.turn()));
  added.mockRestore();
  expect(Math.max(...counts)).toBeLessThanOrEqual(600);
  expect(Math.max(...counts)).toBeGreaterThan(0);
  world.put("later", "v");
  world.clock.pass(SOME_MS);
  expect(watches.flatMap((each) => world.problems(each, world.store.revision))).toEqual([]);
});

test("only a few overlapping ranges hold a partly sent revision at any time", () => {
  const world = new World({ eventsMax: 500 });
  const clients = Array.from({ length: 100 }, () => new Scale());
  for (const [at, client] of clients.entries()) {
    world.openFor(client, {
      selection: { key: key("a"), end: key(`z${at}`) },
      messageBytes: 5_000,
    });
  }
  world.transact(Array.from({ length: 100 }, (_, at) => ({ name: `k${at}`, value: "v" })));
  while (world.clock.turn()) {
    expect(clients.filter(({ count }) => count % 100 > 0).length).toBeLessThanOrEqual(5);
  }
  expect(clients.filter(({ count }) => count === 100)).toHaveLength(100);
});

test("several auth changes cause one permission check, before the next event", () => {
  const world = new World();
  apply(world.store, { type: "format", format: 2 });
  const isPermitted = vi.fn(() => false);
  const client = new Client();
  world.openFor(client, { isPermitted });
  world.clock.pass(SOME_MS);
  world.put("a", "v");
  for (const role of "abc") apply(world.store, { type: "auth", change: { type: "addRole", role } });
  world.put("a", "secret");
  world.clock.pass(SOME_MS);
  expect(isPermitted).toHaveBeenCalledTimes(1);
  expect([client.failure?.code, client.chunks]).toEqual(["PERMISSION_DENIED", []]);
});
