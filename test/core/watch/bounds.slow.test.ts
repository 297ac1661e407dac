/** The hub bounds how much it encodes, holds and reads at a time, for any keys and values. */
import { describe, expect, test, vi } from "vitest";
import { encodeEvents } from "../../../src/http/routes/sse.ts";
import { prefixRange } from "../../../src/core/kv/mvcc/query.ts";
import type { Fragment } from "../../../src/core/watch/batch.ts";
import { watchLimits } from "../../../src/core/watch/limits.ts";
import { apply, key } from "../kv/fixtures.ts";
import { memoryInUse } from "../../support/memory-in-use.ts";
import { type OpenedWatch, FakeWatchClient, WatchFixture } from "./fixtures.ts";

const SETTLE_MS = 1_000;
const VALUE_BYTES = 1024 * 1024;
/** The worst case for JSON, which escapes each of these bytes as six. */
const CONTROL = "\u0001".repeat(VALUE_BYTES);

/** A client that records fragment sizes, and keeps only the start of the last fragment. */
class SizeRecorder extends FakeWatchClient {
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
    const fixture = new WatchFixture();
    const names = Array.from({ length: 90 }, (_, at) => `key-${at}`);
    for (const name of names) fixture.put(name, CONTROL);
    const { revision } = fixture.store;
    fixture.transact(names.map((name) => ({ name, value: null })));
    const client = new SizeRecorder();
    fixture.openFor(client, { since: revision });
    for (let turns = 0; turns < 300 && client.count < 90; turns++) {
      const before = client.sizes.length;
      fixture.clock.turn();
      expect(client.sizes.length - before).toBeLessThanOrEqual(1);
    }
    expect(client.sizes).toHaveLength(90);
    expect(Math.max(...client.sizes)).toBeLessThan(6.1 * VALUE_BYTES);
    expect(client.last.toString()).toMatch(new RegExp(`^id: ${revision + 1}\nevent: delete\n`));
  });

  test("sent fragments of a revision are freed while other watchers are still waiting", () => {
    const fixture = new WatchFixture();
    const name = "w".repeat(12);
    const watchers = Array.from(name, () => new SizeRecorder());
    // Each watcher has its own selection, so none shares encoded events with another.
    for (const [at, client] of watchers.entries()) {
      fixture.openFor(client, { selection: prefixRange(key(name.slice(0, at + 1))) });
    }
    fixture.clock.pass(SETTLE_MS);
    fixture.put(name, CONTROL);
    const before = memoryInUse();
    const received = () => watchers.filter(({ count }) => count > 0).length;
    for (let turns = 0; turns < 100 && received() < name.length - 1; turns++) fixture.clock.turn();
    expect(received()).toBe(name.length - 1);
    expect(memoryInUse() - before).toBeLessThan(3 * 6 * VALUE_BYTES);
  });

  test("a large range delete is sent in bounded fragments", () => {
    const fixture = new WatchFixture();
    const total = 20_000;
    for (let at = 0; at < total; at++) fixture.put(`m/${at}`, "v");
    const watchers = [new SizeRecorder(), new SizeRecorder()];
    const [live, late] = watchers;
    if (live === undefined || late === undefined) return;
    fixture.openFor(live, { since: fixture.store.revision });
    fixture.clock.pass(SETTLE_MS);
    const { revision } = fixture.store;
    const range = { key: key("m/"), end: key("m0"), returnPrevious: false };
    const success = [{ type: "delete" as const, ...range }];
    apply(fixture.store, { type: "txn", compares: [], success, failure: [] });
    // The number of events in a fragment is limited even if the message size allows more.
    fixture.openFor(late, { since: revision, messageBytes: 3 * VALUE_BYTES });
    for (let turns = 0; turns < 1_000 && late.count + live.count < 2 * total; turns++) {
      fixture.clock.pass(watchLimits.roundMs);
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
    const fixture = new WatchFixture({ sliceBytes });
    for (let at = 0; at < 1_000; at++) fixture.put(`${at}`, "v");
    const client = new SizeRecorder();
    fixture.openFor(client, { since: 1 });
    for (let turns = 0; turns < 1_000; turns++) fixture.clock.pass(watchLimits.roundMs);
    expect(client.count).toBe(1_000);
    expect(Math.max(...client.sizes)).toBeLessThan(2 * sliceBytes);
  });

  test.for([
    { watchers: 5, pauseMs: 2, burst: 15 },
    { watchers: 50, pauseMs: 5, burst: 0 },
    { watchers: 200, pauseMs: 20, burst: 0 },
    { watchers: 1_200, pauseMs: 30, burst: 0 },
  ])(
    "$watchers watchers of a busy key get a message every $pauseMs ms, plus a burst of $burst",
    ({ watchers, pauseMs, burst }) => {
      const fixture = new WatchFixture();
      const clients = Array.from({ length: watchers }, () => new SizeRecorder());
      for (const client of clients) fixture.openFor(client, { since: fixture.store.revision });
      fixture.clock.pass(SETTLE_MS);
      const all = (count: number) => clients.every((client) => client.count === count);
      fixture.put("busy", "first");
      fixture.clock.pass(1);
      expect(all(1)).toBe(true);
      for (let ms = 0; ms < 120; ms++) {
        fixture.put("busy", "v");
        fixture.clock.pass(1);
      }
      expect(all(121)).toBe(true);
      expect(new Set(clients.map(({ sizes }) => sizes.length))).toEqual(
        new Set([1 + burst + 120 / pauseMs]),
      );
    },
  );

  test("at 200 writes a second, a few watchers get each event at once", () => {
    const fixture = new WatchFixture();
    const clients = Array.from({ length: 5 }, () => new SizeRecorder());
    for (const client of clients) fixture.openFor(client, { since: fixture.store.revision });
    fixture.clock.pass(SETTLE_MS);
    for (let count = 1; count <= 100; count++) {
      fixture.put("busy", "v");
      fixture.clock.pass(1);
      expect(clients.map((client) => client.count)).toEqual(Array(5).fill(count));
      fixture.clock.pass(4);
    }
  });

  test("each short burst after an idle period is sent without pauses", () => {
    const fixture = new WatchFixture();
    const client = new SizeRecorder();
    fixture.openFor(client, { since: fixture.store.revision });
    for (const sent of [0, 4]) {
      fixture.clock.pass(SETTLE_MS);
      for (let puts = 1; puts <= 4; puts++) {
        fixture.put("key", "v");
        fixture.clock.pass(1);
        expect(client.count).toBe(sent + puts);
      }
    }
  });

  test("a larger message size batches more events into each write", () => {
    const fixture = new WatchFixture();
    for (let at = 0; at < 8; at++) fixture.put("large", "v".repeat(VALUE_BYTES / 5));
    const selection = { withPrevious: false };
    const counts = [{}, { messageBytes: VALUE_BYTES }].map((more) => {
      const client = new SizeRecorder();
      fixture.openFor(client, { selection, since: 1, ...more });
      fixture.clock.pass(SETTLE_MS);
      expect(client.count).toBe(8);
      return client.sizes.length;
    });
    expect(counts).toEqual([8, 3]);
  });

  test("a slow watcher resumes mid-revision, and only the revision's last event has an id", () => {
    const fixture = new WatchFixture({ sliceBytes: 20 });
    const opened = fixture.open();
    const late = fixture.open({}, 1);
    fixture.clock.pass(SETTLE_MS);
    for (const { client } of [opened, late]) client.room = 1;
    const changes = Array.from({ length: 30 }, (_, at) => ({ name: `k${at}`, value: "v" }));
    fixture.transact(changes);
    fixture.put("after", "v");
    fixture.clock.pass(SETTLE_MS);
    const puts = ({ client }: OpenedWatch) =>
      client.reader.messages.filter(({ event }) => event === "put");
    expect(puts(opened).length).toBeLessThan(30);
    expect(puts(opened).at(-1)?.id).toBeNull();
    for (let drains = 0; drains < 40; drains++) {
      for (const { client } of [opened, late]) client.drain(1);
      fixture.clock.pass(10);
    }
    for (const each of [opened, late]) expect(fixture.problems(each, 3)).toEqual([]);
    expect(puts(opened).map(({ id }) => id)).toEqual([...Array(29).fill(null), 2, 3]);
  });

  test("watchers that catch up from the history share encoded fragments", () => {
    const fixture = new WatchFixture({ sliceBytes: 20 });
    fixture.transact(Array.from({ length: 30 }, (_, at) => ({ name: `k${at}`, value: "v" })));
    const [one, other] = [fixture.open({}, 1), fixture.open({}, 1)];
    fixture.clock.pass(SETTLE_MS);
    expect(one.client.chunks.length).toBeGreaterThan(2);
    for (const [at, chunk] of one.client.chunks.entries()) {
      expect(other.client.chunks[at]).toBe(chunk);
    }
  });

  test("each turn encodes a bounded number of bytes, however many ranges are watched", () => {
    const fixture = new WatchFixture();
    const clients = Array.from({ length: 20 }, (_, at) => {
      const client = new SizeRecorder();
      fixture.openFor(client, { selection: prefixRange(key("k".repeat(at))) });
      return client;
    });
    fixture.clock.pass(SETTLE_MS);
    fixture.put("k".repeat(20), "v".repeat(watchLimits.sliceBytes));
    const received = () => clients.filter(({ count }) => count > 0).length;
    const counts = [1, 2, 3].map(() => {
      fixture.clock.turn();
      return received();
    });
    expect(counts).toEqual([1, 2, 3]);
    fixture.clock.pass(SETTLE_MS);
    expect(received()).toBe(20);
  });

  test("NO_LEADER is sent between events, even in the middle of a revision", () => {
    const fixture = new WatchFixture({ sliceBytes: 20 });
    const opened = fixture.open();
    fixture.clock.pass(SETTLE_MS);
    opened.client.room = 2;
    fixture.transact(Array.from({ length: 30 }, (_, at) => ({ name: `k${at}`, value: "v" })));
    fixture.clock.pass(SETTLE_MS);
    fixture.isBehind = true;
    fixture.clock.pass(12_000);
    const { messages } = opened.client.reader;
    expect(messages.at(-1)?.data).toMatchObject({ code: "NO_LEADER" });
    // The last event has no id, so the client resumes from the previous revision.
    expect(messages.at(-2)).toMatchObject({ id: null, event: "put" });
    expect(fixture.problems(opened)).toEqual([]);
    opened.client.drain(5);
    fixture.clock.pass(SETTLE_MS);
    expect(opened.client.reader.messages).toBe(messages);
    expect(messages.at(-1)?.event).toBe("error");
  });
});

test("a large revision is delivered to many overlapping ranges a few at a time", () => {
  const fixture = new WatchFixture({ eventsMax: 500 });
  const ranges = Array.from({ length: 100 }, (_, at) => ({ key: key("a"), end: key(`z${at}`) }));
  // `kinds.has` is called once for each event that is created.
  const kinds = new Set(["put"]);
  const watches = ranges.map((range) => fixture.open({ ...range, kinds }));
  fixture.clock.pass(SETTLE_MS);
  const added = vi.spyOn(kinds, "has");
  const perStep = (step: () => unknown) => {
    added.mockClear();
    step();
    return added.mock.calls.length;
  };
  const puts = Array.from({ length: 100 }, (_, at) => ({ name: `k${at}`, value: "v" }));
  const counts = [perStep(() => fixture.transact(puts))];
  while (counts.length < 100) counts.push(perStep(() => fixture.clock.turn()));
  added.mockRestore();
  expect(Math.max(...counts)).toBeLessThanOrEqual(600);
  expect(Math.max(...counts)).toBeGreaterThan(0);
  fixture.put("later", "v");
  fixture.clock.pass(SETTLE_MS);
  expect(watches.flatMap((each) => fixture.problems(each, fixture.store.revision))).toEqual([]);
});

test("only a few overlapping ranges have a partly sent revision at any time", () => {
  const fixture = new WatchFixture({ eventsMax: 500 });
  const clients = Array.from({ length: 100 }, () => new SizeRecorder());
  for (const [at, client] of clients.entries()) {
    fixture.openFor(client, {
      selection: { key: key("a"), end: key(`z${at}`) },
      messageBytes: 5_000,
    });
  }
  fixture.transact(Array.from({ length: 100 }, (_, at) => ({ name: `k${at}`, value: "v" })));
  while (fixture.clock.turn()) {
    expect(clients.filter(({ count }) => count % 100 > 0).length).toBeLessThanOrEqual(5);
  }
  expect(clients.filter(({ count }) => count === 100)).toHaveLength(100);
});

test("several auth changes cause a single permission check before the next event", () => {
  const fixture = new WatchFixture();
  apply(fixture.store, { type: "format", format: 2 });
  const reasonToEnd = vi.fn(() => "PERMISSION_DENIED");
  const client = new FakeWatchClient();
  fixture.openFor(client, { reasonToEnd });
  fixture.clock.pass(SETTLE_MS);
  fixture.put("a", "v");
  for (const role of "abc")
    apply(fixture.store, { type: "auth", change: { type: "addRole", role } });
  fixture.put("a", "secret");
  fixture.clock.pass(SETTLE_MS);
  expect(reasonToEnd).toHaveBeenCalledTimes(1);
  expect([client.failure?.code, client.chunks]).toEqual(["PERMISSION_DENIED", []]);
});
