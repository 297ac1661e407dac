/** An exception in a sink ends only that watch, and an exception in the hub causes no gap. */
import { expect, test, vi } from "vitest";
import { Guard } from "../../src/lib/guard.ts";
import { key } from "../kv/fixtures.ts";
import { Client, World } from "./world.ts";

function fail(): never {
  throw new Error("planted");
}

function guarded() {
  const report = vi.fn();
  return { world: new World({}, new Guard({ failStop: fail, report })), report };
}

test.each([
  "an exception in a sink's %s aborts only that watch",
  "events",
  "progress",
  "keepAlive",
])("a sink whose %s throws", (method) => {
  const { world, report } = guarded();
  const [broken, sound] = [world.open(), world.open()];
  broken.client[method] = fail;
  for (const value of ["1", "2"]) {
    world.clock.pass(20_000);
    world.put("a", value);
  }
  world.clock.pass(1_000);
  expect(report).toHaveBeenCalledTimes(1);
  expect([broken.client.isAborted, world.hub.count]).toEqual([true, 1]);
  expect(world.problems(sound, 3)).toEqual([]);
});

test("an exception while changes are collected aborts all watches, and the write succeeds", () => {
  const { world, report } = guarded();
  const first = world.open();
  world.clock.pass(1_000);
  vi.spyOn(world.store, "changesFrom").mockImplementationOnce(fail);
  world.put("a", "1");
  expect(report).toHaveBeenCalledTimes(1);
  expect([first.client.isAborted, world.hub.count]).toEqual([true, 0]);
  const again = world.open({}, first.since);
  world.clock.pass(1_000);
  expect(world.problems(again, 2)).toEqual([]);
});

test("a watch of one key catches up without reading the changes of all others", () => {
  const world = new World({ sliceChanges: 10 });
  for (let at = 0; at < 1_000; at++) world.put(at % 400 === 399 ? "a" : `other/${at}`, "v");
  const slices = vi.spyOn(world.store, "changesFrom");
  const asked = world.openFor(new Client(), { selection: { key: key("a") }, since: 1 });
  world.clock.pass(1_000);
  expect(world.problems(asked, world.store.revision)).toEqual([]);
  expect(slices).toHaveBeenCalledTimes(3);
});
