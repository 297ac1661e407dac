/** Tests the watch hub's event delivery, progress events, failures and fairness. */
import { describe, expect, test } from "vitest";
import { apply, key } from "../kv/fixtures.ts";
import { prefixRange } from "../../../src/core/kv/mvcc/query.ts";
import type { EventKind } from "../../../src/core/watch/selection.ts";
import { type OpenedWatch, FakeWatchClient, WatchFixture } from "./fixtures.ts";

const SETTLE_MS = 1_000;

function eventsOf({ client }: OpenedWatch): string[] {
  return client.reader.messages
    .filter(({ event }) => event !== "progress")
    .map(
      ({ event, data, id }) => `${id} ${event} ${(data["key"] ?? data["code"] ?? "") as string}`,
    );
}

function progressIdsOf({ client }: OpenedWatch): unknown[] {
  const { messages } = client.reader;
  return messages.filter(({ event }) => event === "progress").map(({ id }) => id);
}

function limitToOneWrite(client: FakeWatchClient): void {
  client.room = 1;
}

describe("events", () => {
  test("changes arrive in order, and the last event of each revision has an id", () => {
    const fixture = new WatchFixture();
    fixture.put("a", "old");
    const opened = fixture.open();
    fixture.transact([
      { name: "a", value: "1" },
      { name: "b", value: "2" },
    ]);
    fixture.delete("a");
    fixture.clock.pass(SETTLE_MS);
    expect(eventsOf(opened)).toEqual(["null put a", "3 put b", "4 delete a"]);
    expect(fixture.problems(opened, 4)).toEqual([]);
  });

  test("a lease expiry sends expire events, not deletes", () => {
    const fixture = new WatchFixture();
    const opened = fixture.open();
    fixture.expire(["b", "a"], 7);
    fixture.clock.pass(SETTLE_MS);
    expect(eventsOf(opened).slice(-2)).toEqual(["null expire a", "4 expire b"]);
    expect(fixture.problems(opened, 4)).toEqual([]);
  });

  test("bounded, open-ended and empty ranges select the right keys", () => {
    const fixture = new WatchFixture();
    const ranges = [
      { key: key("a/2"), end: key("b/2") },
      { key: key("b"), end: null },
      { key: key("b"), end: key("a") },
    ];
    const all = ranges.map((range) => fixture.open(range));
    for (const name of ["a/1", "a/2", "b/1", "b/2"]) fixture.put(name, "v");
    fixture.clock.pass(SETTLE_MS);
    const received = [["3 put a/2", "4 put b/1"], ["4 put b/1", "5 put b/2"], []];
    expect(all.map(eventsOf)).toEqual(received);
    for (const { client } of all) client.watch?.close();
    expect(fixture.hub.count).toBe(0);
  });

  test("with filters, the last matching event of a revision carries the event id", () => {
    const fixture = new WatchFixture();
    const one = fixture.open({ key: key("a/x"), withPrevious: false });
    const folder = fixture.open(prefixRange(key("a/")));
    const deletes = fixture.open({ kinds: new Set<EventKind>(["delete"]) });
    fixture.transact([
      { name: "a/x", value: "1" },
      { name: "a/y", value: "2" },
      { name: "b", value: "3" },
    ]);
    fixture.transact([
      { name: "a/x", value: null },
      { name: "b", value: "4" },
    ]);
    fixture.clock.pass(SETTLE_MS);
    expect(eventsOf(one)).toEqual(["2 put a/x", "3 delete a/x"]);
    expect(eventsOf(folder)).toEqual(["null put a/x", "2 put a/y", "3 delete a/x"]);
    expect(eventsOf(deletes)).toEqual(["3 delete a/x"]);
    for (const opened of [one, folder, deletes]) expect(fixture.problems(opened, 3)).toEqual([]);
  });

  test("watchers of the same range and filters share their encoded events", () => {
    const fixture = new WatchFixture();
    const opened = [1, 2, 3].map(() => fixture.open());
    fixture.clock.pass(SETTLE_MS);
    for (let i = 0; i < 5; i++) fixture.put("k", `${i}`);
    fixture.clock.pass(SETTLE_MS);
    const [first, ...others] = opened.map(({ client }) => client.chunks);
    expect(first).toHaveLength(1); // The five changes arrive in one write.
    for (const chunks of others) expect(chunks[0]).toBe(first?.[0]);
  });
});

describe("progress events", () => {
  test("are sent after connecting and after an idle interval", () => {
    const fixture = new WatchFixture();
    fixture.put("a", "1");
    const opened = fixture.open({ key: key("other") });
    fixture.clock.pass(1);
    expect(progressIdsOf(opened)).toEqual([2]);
    fixture.put("a", "2");
    fixture.clock.pass(10_300);
    expect(progressIdsOf(opened)).toEqual([2, 3]);
    fixture.clock.pass(10_300);
    expect(progressIdsOf(opened)).toEqual([2, 3, 3]);
    fixture.clock.pass(20_000);
    expect(opened.client.reader.comments).toBe(2);
  });

  test("end with NO_LEADER when the node is behind, unless the watch is new", () => {
    const fixture = new WatchFixture();
    const opened = fixture.open();
    fixture.clock.pass(20_000);
    expect(opened.client.failure).toBeNull();
    fixture.isBehind = true;
    fixture.clock.pass(250);
    expect(opened.client.failure).toMatchObject({ code: "NO_LEADER" });
    expect(fixture.hub.count).toBe(0);
    const next = fixture.open();
    fixture.clock.pass(9_000);
    expect(next.client.failure).toBeNull();
    fixture.isBehind = false;
    fixture.clock.pass(9_000);
    expect(next.client.failure).toBeNull();
  });

  test("are sent on request, after all earlier events", () => {
    const fixture = new WatchFixture({ progressMs: 1_000_000 });
    const opened = fixture.open();
    fixture.clock.pass(SETTLE_MS);
    fixture.put("k", "v");
    fixture.clock.pass(SETTLE_MS);
    expect(progressIdsOf(opened)).toEqual([1]);
    opened.client.watch?.requestProgress();
    expect(progressIdsOf(opened)).toEqual([1, 2]);
    limitToOneWrite(opened.client);
    for (const value of ["3", "4"]) {
      fixture.put("k", value);
      fixture.clock.pass(20);
    }
    opened.client.watch?.requestProgress();
    expect(progressIdsOf(opened)).toEqual([1, 2]);
    opened.client.drain(Number.POSITIVE_INFINITY);
    fixture.clock.pass(SETTLE_MS);
    expect(progressIdsOf(opened)).toEqual([1, 2, 4]);
    expect(fixture.problems(opened, 4)).toEqual([]);
  });

  test("follow events that were applied but not yet sent at the time of the request", () => {
    const fixture = new WatchFixture({ progressMs: 1_000_000 });
    const opened = fixture.open();
    fixture.clock.pass(SETTLE_MS);
    fixture.put("k", "2");
    fixture.put("k", "3");
    opened.client.watch?.requestProgress();
    expect(progressIdsOf(opened)).toEqual([1]);
    fixture.clock.pass(SETTLE_MS);
    expect(progressIdsOf(opened)).toEqual([1, 3]);
    expect(fixture.problems(opened, 3)).toEqual([]);
  });

  test("follow the per-watch options for the interval and for requiring a leader", () => {
    const fixture = new WatchFixture({ progressMs: 10_000 });
    const client = new FakeWatchClient();
    const options = { progressMs: 1_000, needsLeader: false };
    const often = fixture.openFor(client, options) as OpenedWatch;
    const seldom = fixture.open();
    fixture.isBehind = true;
    fixture.clock.pass(10_400);
    expect(progressIdsOf(often).length).toBeGreaterThan(8);
    expect(progressIdsOf(seldom).length).toBeLessThan(3);
    expect(seldom.client.failure).toMatchObject({ code: "NO_LEADER" });
    expect(client.failure).toBeNull();
  });

  test("never run ahead of the events sent to a slow client", () => {
    const fixture = new WatchFixture({ progressMs: 5, tickMs: 1 });
    const opened = fixture.open();
    fixture.clock.pass(10);
    limitToOneWrite(opened.client);
    for (let i = 0; i < 20; i++) {
      fixture.put("k", `${i}`);
      fixture.clock.pass(10);
      if (i % 5 === 0) opened.client.drain(1);
    }
    expect(fixture.problems(opened)).toEqual([]);
    opened.client.drain(Number.POSITIVE_INFINITY);
    fixture.clock.pass(100);
    expect(fixture.problems(opened, fixture.store.revision)).toEqual([]);
    expect(progressIdsOf(opened).at(-1)).toBe(fixture.store.revision);
  });

  test("are withheld until the store reaches a future start revision", () => {
    const fixture = new WatchFixture();
    const opened = fixture.open({}, 4);
    for (const value of ["2", "3"]) fixture.put("k", value);
    fixture.clock.pass(30_000);
    expect(opened.client.reader.messages).toEqual([]);
    for (const value of ["4", "5"]) fixture.put("k", value);
    fixture.clock.pass(SETTLE_MS);
    expect(eventsOf(opened)).toEqual(["5 put k"]);
    expect(fixture.problems(opened, 5)).toEqual([]);
  });
});

describe("ending a watch", () => {
  test("a watch can start at the compaction revision, but not before it", () => {
    const fixture = new WatchFixture();
    fixture.put("k", "2");
    fixture.put("k", "3");
    fixture.delete("k");
    fixture.compact(4);
    expect(fixture.tryOpen({}, 2)).toBe("COMPACTED");
    const opened = fixture.open({}, 3);
    fixture.clock.pass(SETTLE_MS);
    expect(eventsOf(opened)).toEqual(["4 delete k"]);
    // The previous value is compacted, although it may still be in memory.
    expect(opened.client.reader.messages[0]?.data).toEqual({ key: "k", mod_revision: 4 });
  });

  test("an up-to-date watcher loses no events to an immediate compaction", () => {
    const fixture = new WatchFixture();
    const opened = fixture.open();
    fixture.clock.pass(SETTLE_MS);
    for (let i = 0; i < 50; i++) {
      if (i % 2 === 0) fixture.put("k", `${i}`);
      else fixture.delete("k");
      if (i % 3 === 0) fixture.compact(fixture.store.revision);
    }
    fixture.clock.pass(SETTLE_MS);
    expect(fixture.problems(opened, fixture.store.revision)).toEqual([]);
  });

  test("a slow watcher fails once the history that it needs is compacted", () => {
    const fixture = new WatchFixture();
    const slow = fixture.open();
    fixture.clock.pass(SETTLE_MS);
    limitToOneWrite(slow.client);
    for (let i = 0; i < 5; i++) {
      fixture.put("k", `${i}`);
      fixture.clock.pass(20);
    }
    expect(eventsOf(slow)).toEqual(["2 put k"]);
    fixture.compact(5);
    fixture.clock.pass(SETTLE_MS);
    expect(slow.client.failure).toEqual({ code: "REVISION_COMPACTED", oldest: 5, current: 6 });
    expect(fixture.hub.count).toBe(0);
  });

  test("a watch that loses read permission fails before its next event", () => {
    const fixture = new WatchFixture();
    let mayRead = true;
    const opened = fixture.openFor(new FakeWatchClient(), {
      reasonToEnd: () => (mayRead ? null : "PERMISSION_DENIED"),
    });
    if (typeof opened === "string") throw new Error(`refused: ${opened}`);
    mayRead = false;
    apply(fixture.store, { type: "format", format: 2 });
    apply(fixture.store, { type: "auth", change: { type: "addRole", role: "r" } });
    fixture.put("secret", "1");
    fixture.clock.pass(SETTLE_MS);
    expect(opened.client.failure).toMatchObject({ code: "PERMISSION_DENIED" });
    expect(eventsOf(opened)).toEqual(["null error PERMISSION_DENIED"]);
  });

  test("a watch fails when its token expires", () => {
    const fixture = new WatchFixture();
    const opened = fixture.openFor(new FakeWatchClient(), { endsAt: 5_000 });
    if (typeof opened === "string") throw new Error(`refused: ${opened}`);
    fixture.idle(4_999);
    fixture.clock.pass(SETTLE_MS);
    expect(opened.client.failure).toBeNull();
    fixture.idle(1);
    fixture.clock.pass(SETTLE_MS);
    expect(opened.client.failure).toMatchObject({ code: "AUTH_OUTDATED" });
  });

  test("a watcher paused by memory pressure gets no data and does not time out", () => {
    const fixture = new WatchFixture({ stallMs: 1_000, progressMs: 1_000_000, sliceBytes: 100 });
    const waiting = fixture.open();
    waiting.client.setRoom(false);
    for (let at = 0; at < 20; at++) fixture.put(`k${at}`, "v".repeat(60));
    fixture.clock.pass(5_000);
    expect(waiting.client.chunks).toEqual([]);
    expect(waiting.client.isAborted).toBe(false);
    waiting.client.setRoom(true);
    fixture.clock.pass(100);
    expect(fixture.problems(waiting, fixture.store.revision)).toEqual([]);
    expect(waiting.client.chunks.length).toBeGreaterThan(1);
  });

  test("a client that stops reading is disconnected after the stall timeout", () => {
    const fixture = new WatchFixture();
    const { client } = fixture.open();
    limitToOneWrite(client);
    fixture.clock.pass(29_000);
    expect(client.isAborted).toBe(false);
    fixture.clock.pass(2_000);
    expect(client.isAborted).toBe(true);
    expect(fixture.hub.count).toBe(0);
  });

  test("the number of watches is limited, and closing one frees a slot", () => {
    const fixture = new WatchFixture({ watchersMax: 3 });
    const { client } = fixture.open();
    fixture.open();
    expect(fixture.tryOpen({}, 1)).toBe("TOO_MANY");
    client.watch?.close();
    fixture.open();
  });

  test("closing the hub fails all watches and refuses new ones", () => {
    const fixture = new WatchFixture();
    const opened = fixture.open();
    fixture.hub.close();
    expect(opened.client.failure).toMatchObject({ code: "SHUTTING_DOWN" });
    expect(fixture.tryOpen({}, 1)).toBe("CLOSED");
  });

  test("a watch survives a snapshot restore, unless its history is compacted", () => {
    const fixture = new WatchFixture();
    const opened = fixture.open();
    fixture.put("a", "1");
    fixture.restoreAfter((other) => {
      other.put("a", "2");
      other.delete("a");
    });
    fixture.put("b", "3");
    fixture.clock.pass(SETTLE_MS);
    expect(fixture.problems(opened, fixture.store.revision)).toEqual([]);
    fixture.restoreAfter((other) => {
      for (const value of ["4", "5", "6"]) other.put("c", value);
      other.compact(other.store.revision);
    });
    fixture.clock.pass(SETTLE_MS);
    expect(opened.client.failure).toMatchObject({ code: "REVISION_COMPACTED" });
  });

  test("a revision bump fails all watches, including those of a future revision", () => {
    const fixture = new WatchFixture();
    const opened = [fixture.open(), fixture.open({}, fixture.store.revision + 100)];
    fixture.clock.pass(SETTLE_MS);
    apply(fixture.store, { type: "bump", revision: 1e12 });
    fixture.clock.pass(SETTLE_MS);
    const failure = { code: "REVISION_COMPACTED", oldest: 1e12, current: 1e12 };
    expect(opened.map(({ client }) => client.failure)).toEqual([failure, failure]);
    const later = fixture.open();
    fixture.put("a", "1");
    fixture.clock.pass(SETTLE_MS);
    expect(fixture.problems(later, fixture.store.revision)).toEqual([]);
  });
});

describe("many watchers", () => {
  test("a watcher gets all its events alongside 2,000 watchers of other keys", () => {
    const fixture = new WatchFixture();
    for (let i = 0; i < 2_000; i++) fixture.open({ key: key(`other-${i}`) });
    fixture.clock.pass(SETTLE_MS);
    const opened = fixture.open({ key: key("k") });
    for (let i = 0; i < 100; i++) fixture.put("k", `${i}`);
    fixture.clock.pass(SETTLE_MS);
    expect(fixture.problems(opened, fixture.store.revision)).toEqual([]);
  });

  test("each turn serves a bounded number of watchers", () => {
    const fixture = new WatchFixture({ writesPerTurn: 10 });
    const all = Array.from({ length: 35 }, () => fixture.open());
    fixture.clock.pass(SETTLE_MS);
    fixture.put("k", "v");
    const received = () => all.filter((opened) => eventsOf(opened).length > 0).length;
    const counts = [1, 2, 3, 4].map(() => {
      fixture.clock.turn();
      return received();
    });
    expect(counts).toEqual([10, 20, 30, 35]);
  });

  test("lagging and up-to-date watchers get every event during a gradual catch-up", () => {
    const fixture = new WatchFixture({ sliceChanges: 10 });
    for (let i = 0; i < 500; i++) fixture.put(`k${i % 7}`, `${i}`);
    const late = [0, 100, 490].map((since) => fixture.open({}, since));
    const prompt = fixture.open();
    fixture.clock.turn();
    fixture.put("k", "new");
    for (let i = 0; i < 60 && eventsOf(prompt).length === 0; i++) fixture.clock.pass(1);
    fixture.clock.pass(SETTLE_MS);
    for (const opened of [...late, prompt]) {
      expect(fixture.problems(opened, fixture.store.revision)).toEqual([]);
    }
  });

  test("catch-up starts with small steps, and grows to outpace 600 changes per turn", () => {
    const fixture = new WatchFixture();
    const turn = () => {
      for (let i = 0; i < 600; i++) fixture.put(i % 100 === 0 ? "k" : "other", "v");
      fixture.clock.turn();
    };
    turn();
    const late = fixture.open(prefixRange(key("k")), 1);
    turn();
    expect(eventsOf(late).length).toBe(3);
    for (let left = 40; left > 0 && fixture.hub.slowCount > 0; left--) turn();
    expect(fixture.hub.slowCount).toBe(0);
  });
});
