/** Tests the watch hub's event delivery, progress events, failures and fairness (K1 to K8). */
import { describe, expect, test } from "vitest";
import { apply, key } from "../kv/fixtures.ts";
import { prefixRange } from "../../src/kv/mvcc/query.ts";
import type { EventKind } from "../../src/watch/selection.ts";
import { type Asked, Client, World } from "./world.ts";

const SOME_MS = 1_000;

function eventsOf({ client }: Asked): string[] {
  return client.reader.messages
    .filter(({ event }) => event !== "progress")
    .map(
      ({ event, data, id }) => `${id} ${event} ${(data["key"] ?? data["code"] ?? "") as string}`,
    );
}

function bookmarksOf({ client }: Asked): unknown[] {
  const { messages } = client.reader;
  return messages.filter(({ event }) => event === "progress").map(({ id }) => id);
}

function full(client: Client): void {
  client.room = 1;
}

describe("events", () => {
  test("changes after the start revision arrive in order, with an id ending each revision", () => {
    const world = new World();
    world.put("a", "old");
    const asked = world.open();
    world.transact([
      { name: "a", value: "1" },
      { name: "b", value: "2" },
    ]);
    world.delete("a");
    world.clock.pass(SOME_MS);
    expect(eventsOf(asked)).toEqual(["null put a", "3 put b", "4 delete a"]);
    expect(world.problems(asked, 4)).toEqual([]);
  });

  test("a lease expiry sends expire events, not deletes", () => {
    const world = new World();
    const asked = world.open();
    world.expire(["b", "a"], 7);
    world.clock.pass(SOME_MS);
    expect(eventsOf(asked).slice(-2)).toEqual(["null expire a", "4 expire b"]);
    expect(world.problems(asked, 4)).toEqual([]);
  });

  test("bounded, open-ended and empty ranges select the right keys", () => {
    const world = new World();
    const ranges = [
      { key: key("a/2"), end: key("b/2") },
      { key: key("b"), end: null },
      { key: key("b"), end: key("a") },
    ];
    const all = ranges.map((range) => world.open(range));
    for (const name of ["a/1", "a/2", "b/1", "b/2"]) world.put(name, "v");
    world.clock.pass(SOME_MS);
    const told = [["3 put a/2", "4 put b/1"], ["4 put b/1", "5 put b/2"], []];
    expect(all.map(eventsOf)).toEqual(told);
    for (const { client } of all) client.watch?.close();
    expect(world.hub.count).toBe(0);
  });

  test("filters by key, prefix and kind put the id on a revision's last selected event", () => {
    const world = new World();
    const one = world.open({ key: key("a/x"), withPrevious: false });
    const folder = world.open(prefixRange(key("a/")));
    const deletes = world.open({ kinds: new Set<EventKind>(["delete"]) });
    world.transact([
      { name: "a/x", value: "1" },
      { name: "a/y", value: "2" },
      { name: "b", value: "3" },
    ]);
    world.transact([
      { name: "a/x", value: null },
      { name: "b", value: "4" },
    ]);
    world.clock.pass(SOME_MS);
    expect(eventsOf(one)).toEqual(["2 put a/x", "3 delete a/x"]);
    expect(eventsOf(folder)).toEqual(["null put a/x", "2 put a/y", "3 delete a/x"]);
    expect(eventsOf(deletes)).toEqual(["3 delete a/x"]);
    for (const asked of [one, folder, deletes]) expect(world.problems(asked, 3)).toEqual([]);
  });

  test("watchers with the same selection share the bytes of their events", () => {
    const world = new World();
    const asked = [1, 2, 3].map(() => world.open());
    world.clock.pass(SOME_MS);
    for (let i = 0; i < 5; i++) world.put("k", `${i}`);
    world.clock.pass(SOME_MS);
    const [first, ...others] = asked.map(({ client }) => client.chunks);
    expect(first).toHaveLength(1); // Five changes, one write.
    for (const chunks of others) expect(chunks[0]).toBe(first?.[0]);
  });
});

describe("progress events", () => {
  test("are sent after connecting and after an idle interval", () => {
    const world = new World();
    world.put("a", "1");
    const asked = world.open({ key: key("other") });
    world.clock.pass(1);
    expect(bookmarksOf(asked)).toEqual([2]);
    world.put("a", "2");
    world.clock.pass(10_300);
    expect(bookmarksOf(asked)).toEqual([2, 3]);
    world.clock.pass(10_300);
    expect(bookmarksOf(asked)).toEqual([2, 3, 3]);
    world.clock.pass(20_000);
    expect(asked.client.reader.comments).toBe(2);
  });

  test("survive an election, but end with NO_LEADER after the timeout (K9)", () => {
    const world = new World();
    world.isLed = false;
    const asked = world.open();
    world.clock.pass(9_000);
    world.isLed = true;
    world.clock.pass(9_000);
    world.isLed = false;
    world.clock.pass(9_000);
    expect(asked.client.failure).toBeNull();
    world.clock.pass(1_500);
    expect(asked.client.failure).toMatchObject({ code: "NO_LEADER" });
    expect(world.hub.count).toBe(0);
    // A new watch gets the full timeout again.
    const next = world.open();
    world.clock.pass(9_000);
    expect(next.client.failure).toBeNull();
    world.isLed = true;
    world.clock.pass(9_000);
    expect(next.client.failure).toBeNull();
  });

  test("are sent on request, after all earlier events", () => {
    const world = new World({ progressMs: 1_000_000 });
    const asked = world.open();
    world.clock.pass(SOME_MS);
    world.put("k", "v");
    world.clock.pass(SOME_MS);
    expect(bookmarksOf(asked)).toEqual([1]);
    asked.client.watch?.requestProgress();
    expect(bookmarksOf(asked)).toEqual([1, 2]);
    full(asked.client);
    for (const value of ["3", "4"]) {
      world.put("k", value);
      world.clock.pass(20);
    }
    asked.client.watch?.requestProgress();
    expect(bookmarksOf(asked)).toEqual([1, 2]);
    asked.client.drain(Number.POSITIVE_INFINITY);
    world.clock.pass(SOME_MS);
    expect(bookmarksOf(asked)).toEqual([1, 2, 4]);
    expect(world.problems(asked, 4)).toEqual([]);
  });

  test("follow events that were applied but not yet sent at the time of the request", () => {
    const world = new World({ progressMs: 1_000_000 });
    const asked = world.open();
    world.clock.pass(SOME_MS);
    world.put("k", "2");
    world.put("k", "3");
    asked.client.watch?.requestProgress();
    expect(bookmarksOf(asked)).toEqual([1]);
    world.clock.pass(SOME_MS);
    expect(bookmarksOf(asked)).toEqual([1, 3]);
    expect(world.problems(asked, 3)).toEqual([]);
  });

  test("use the watch's own interval, and continue without a leader if it allows that", () => {
    const world = new World({ progressMs: 10_000 });
    const client = new Client();
    const options = { progressMs: 1_000, needsLeader: false };
    const often = world.openFor(client, options) as Asked;
    const seldom = world.open();
    world.isLed = false;
    world.clock.pass(10_400);
    expect(bookmarksOf(often).length).toBeGreaterThan(8);
    expect(bookmarksOf(seldom).length).toBeLessThan(3);
    expect(seldom.client.failure).toMatchObject({ code: "NO_LEADER" });
    expect(client.failure).toBeNull();
  });

  test("never run ahead of the events sent to a slow client (K1)", () => {
    const world = new World({ progressMs: 5, tickMs: 1 });
    const asked = world.open();
    world.clock.pass(10);
    full(asked.client);
    for (let i = 0; i < 20; i++) {
      world.put("k", `${i}`);
      world.clock.pass(10);
      if (i % 5 === 0) asked.client.drain(1);
    }
    expect(world.problems(asked)).toEqual([]);
    asked.client.drain(Number.POSITIVE_INFINITY);
    world.clock.pass(100);
    expect(world.problems(asked, world.store.revision)).toEqual([]);
    expect(bookmarksOf(asked).at(-1)).toBe(world.store.revision);
  });

  test("are withheld until the store reaches a future start revision (K5)", () => {
    const world = new World();
    const asked = world.open({}, 4);
    for (const value of ["2", "3"]) world.put("k", value);
    world.clock.pass(30_000);
    expect(asked.client.reader.messages).toEqual([]);
    for (const value of ["4", "5"]) world.put("k", value);
    world.clock.pass(SOME_MS);
    expect(eventsOf(asked)).toEqual(["5 put k"]);
    expect(world.problems(asked, 5)).toEqual([]);
  });
});

describe("ending a watch", () => {
  test("a watch can start at the compaction revision, but not before it (K4)", () => {
    const world = new World();
    world.put("k", "2");
    world.put("k", "3");
    world.delete("k");
    world.compact(4);
    expect(world.tryOpen({}, 2)).toBe("COMPACTED");
    const asked = world.open({}, 3);
    world.clock.pass(SOME_MS);
    expect(eventsOf(asked)).toEqual(["4 delete k"]);
    // The previous value is compacted, although it may still be in memory.
    expect(asked.client.reader.messages[0]?.data).toEqual({ key: "k", mod_revision: 4 });
  });

  test("a synced watcher loses no events to an immediate compaction (K4)", () => {
    const world = new World();
    const asked = world.open();
    world.clock.pass(SOME_MS);
    for (let i = 0; i < 50; i++) {
      if (i % 2 === 0) world.put("k", `${i}`);
      else world.delete("k");
      if (i % 3 === 0) world.compact(world.store.revision);
    }
    world.clock.pass(SOME_MS);
    expect(world.problems(asked, world.store.revision)).toEqual([]);
  });

  test("a slow watcher fails once the history that it needs is compacted (K8)", () => {
    const world = new World();
    const slow = world.open();
    world.clock.pass(SOME_MS);
    full(slow.client);
    for (let i = 0; i < 5; i++) {
      world.put("k", `${i}`);
      world.clock.pass(20);
    }
    expect(eventsOf(slow)).toEqual(["2 put k"]);
    world.compact(5);
    world.clock.pass(SOME_MS);
    expect(slow.client.failure).toEqual({ code: "REVISION_COMPACTED", oldest: 5, current: 6 });
    expect(world.hub.count).toBe(0);
  });

  test("a watch that loses read permission fails before its next event", () => {
    const world = new World();
    let mayRead = true;
    const asked = world.openFor(new Client(), { isPermitted: () => mayRead });
    if (typeof asked === "string") throw new Error(`refused: ${asked}`);
    mayRead = false;
    apply(world.store, { type: "format", format: 2 });
    apply(world.store, { type: "auth", change: { type: "addRole", role: "r" } });
    world.put("secret", "1");
    world.clock.pass(SOME_MS);
    expect(asked.client.failure).toMatchObject({ code: "PERMISSION_DENIED" });
    expect(eventsOf(asked)).toEqual(["null error PERMISSION_DENIED"]);
  });

  test("a watch fails when its token expires", () => {
    const world = new World();
    const asked = world.openFor(new Client(), { endsAt: 5_000 });
    if (typeof asked === "string") throw new Error(`refused: ${asked}`);
    world.idle(4_999);
    world.clock.pass(SOME_MS);
    expect(asked.client.failure).toBeNull();
    world.idle(1);
    world.clock.pass(SOME_MS);
    expect(asked.client.failure).toMatchObject({ code: "PERMISSION_DENIED" });
  });

  test("a watcher paused by memory pressure gets no data and does not time out (K8)", () => {
    const world = new World({ stallMs: 1_000, progressMs: 1_000_000, sliceBytes: 100 });
    const waiting = world.open();
    waiting.client.setRoom(false);
    for (let at = 0; at < 20; at++) world.put(`k${at}`, "v".repeat(60));
    world.clock.pass(5_000);
    expect(waiting.client.chunks).toEqual([]);
    expect(waiting.client.isAborted).toBe(false);
    waiting.client.setRoom(true);
    world.clock.pass(100);
    expect(world.problems(waiting, world.store.revision)).toEqual([]);
    expect(waiting.client.chunks.length).toBeGreaterThan(1);
  });

  test("a client that stops reading is disconnected after the stall timeout (K8)", () => {
    const world = new World();
    const { client } = world.open();
    full(client);
    world.clock.pass(29_000);
    expect(client.isAborted).toBe(false);
    world.clock.pass(2_000);
    expect(client.isAborted).toBe(true);
    expect(world.hub.count).toBe(0);
  });

  test("the number of watches is limited, and closing one frees a slot", () => {
    const world = new World({ watchersMax: 3 });
    const { client } = world.open();
    world.open();
    expect(world.tryOpen({}, 1)).toBe("TOO_MANY");
    client.watch?.close();
    world.open();
  });

  test("closing the hub fails all watches and refuses new ones", () => {
    const world = new World();
    const asked = world.open();
    world.hub.close();
    expect(asked.client.failure).toMatchObject({ code: "SHUTTING_DOWN" });
    expect(world.tryOpen({}, 1)).toBe("CLOSED");
  });

  test("a watch survives a snapshot restore, unless its history is compacted (K2)", () => {
    const world = new World();
    const asked = world.open();
    world.put("a", "1");
    world.restoreAfter((other) => {
      other.put("a", "2");
      other.delete("a");
    });
    world.put("b", "3");
    world.clock.pass(SOME_MS);
    expect(world.problems(asked, world.store.revision)).toEqual([]);
    world.restoreAfter((other) => {
      for (const value of ["4", "5", "6"]) other.put("c", value);
      other.compact(other.store.revision);
    });
    world.clock.pass(SOME_MS);
    expect(asked.client.failure).toMatchObject({ code: "REVISION_COMPACTED" });
  });

  test("a revision bump fails all watches, including those of a future revision", () => {
    const world = new World();
    const asked = [world.open(), world.open({}, world.store.revision + 100)];
    world.clock.pass(SOME_MS);
    apply(world.store, { type: "bump", revision: 1e12 });
    world.clock.pass(SOME_MS);
    const failure = { code: "REVISION_COMPACTED", oldest: 1e12, current: 1e12 };
    expect(asked.map(({ client }) => client.failure)).toEqual([failure, failure]);
    const later = world.open();
    world.put("a", "1");
    world.clock.pass(SOME_MS);
    expect(world.problems(later, world.store.revision)).toEqual([]);
  });
});

describe("many watchers", () => {
  test("a watcher gets all its events beside 2,000 watchers of other keys", () => {
    const world = new World();
    for (let i = 0; i < 2_000; i++) world.open({ key: key(`other-${i}`) });
    world.clock.pass(SOME_MS);
    const asked = world.open({ key: key("k") });
    for (let i = 0; i < 100; i++) world.put("k", `${i}`);
    world.clock.pass(SOME_MS);
    expect(world.problems(asked, world.store.revision)).toEqual([]);
  });

  test("each turn serves a bounded number of watchers", () => {
    const world = new World({ writesPerTurn: 10 });
    const all = Array.from({ length: 35 }, () => world.open());
    world.clock.pass(SOME_MS);
    world.put("k", "v");
    const told = () => all.filter((asked) => eventsOf(asked).length > 0).length;
    const counts = [1, 2, 3, 4].map(() => {
      world.clock.turn();
      return told();
    });
    expect(counts).toEqual([10, 20, 30, 35]);
  });

  test("lagging and current watchers get every event during a sliced catch-up", () => {
    const world = new World({ sliceChanges: 10 });
    for (let i = 0; i < 500; i++) world.put(`k${i % 7}`, `${i}`);
    const late = [0, 100, 490].map((since) => world.open({}, since));
    const prompt = world.open();
    world.clock.turn();
    world.put("k", "new");
    for (let i = 0; i < 60 && eventsOf(prompt).length === 0; i++) world.clock.pass(1);
    world.clock.pass(SOME_MS);
    for (const asked of [...late, prompt]) {
      expect(world.problems(asked, world.store.revision)).toEqual([]);
    }
  });

  test("catch-up starts with small slices, then outpaces 600 changes per turn", () => {
    const world = new World();
    const turn = () => {
      for (let i = 0; i < 600; i++) world.put(i % 100 === 0 ? "k" : "other", "v");
      world.clock.turn();
    };
    turn();
    const late = world.open(prefixRange(key("k")), 1);
    turn();
    expect(eventsOf(late).length).toBe(3);
    for (let left = 40; left > 0 && world.hub.slowCount > 0; left--) turn();
    expect(world.hub.slowCount).toBe(0);
  });
});
