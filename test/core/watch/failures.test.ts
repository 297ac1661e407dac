/** An exception in a sink ends only that watch, and an exception in the hub causes no gap. */
import { expect, test, vi } from "vitest";
import { Guard } from "../../../src/lib/guard.ts";
import { key } from "../kv/fixtures.ts";
import { FakeWatchClient, WatchFixture } from "./fixtures.ts";

function fail(): never {
  throw new Error("planted");
}

function guarded() {
  const report = vi.fn();
  return { fixture: new WatchFixture({}, new Guard({ failStop: fail, report })), report };
}

test.each(["hasRoom", "events", "progress", "keepAlive"])(
  "an exception in a watcher's %s callback aborts only that watch",
  (method) => {
    const { fixture, report } = guarded();
    const [broken, healthy] = [fixture.open(), fixture.open()];
    broken.client[method] = fail;
    for (const value of ["1", "2"]) {
      fixture.clock.pass(20_000);
      fixture.put("a", value);
    }
    fixture.clock.pass(1_000);
    expect(report).toHaveBeenCalledTimes(1);
    expect([broken.client.isAborted, fixture.hub.count]).toEqual([true, 1]);
    expect(fixture.problems(healthy, 3)).toEqual([]);
  },
);

test("an exception while collecting changes aborts all watches, but not the write", () => {
  const { fixture, report } = guarded();
  const first = fixture.open();
  fixture.clock.pass(1_000);
  vi.spyOn(fixture.store, "changesFrom").mockImplementationOnce(fail);
  fixture.put("a", "1");
  expect(report).toHaveBeenCalledTimes(1);
  expect([first.client.isAborted, fixture.hub.count]).toEqual([true, 0]);
  const again = fixture.open({}, first.since);
  fixture.clock.pass(1_000);
  expect(fixture.problems(again, 2)).toEqual([]);
});

test("a watch of one key catches up without reading the changes of other keys", () => {
  const fixture = new WatchFixture({ sliceChanges: 10 });
  for (let at = 0; at < 1_000; at++) fixture.put(at % 400 === 399 ? "a" : `other/${at}`, "v");
  const slices = vi.spyOn(fixture.store, "changesFrom");
  const opened = fixture.openFor(new FakeWatchClient(), { selection: { key: key("a") }, since: 1 });
  fixture.clock.pass(1_000);
  expect(fixture.problems(opened, fixture.store.revision)).toEqual([]);
  expect(slices).toHaveBeenCalledTimes(3);
});
