/** How a node merges a listing with what it has learned while the listing ran. */
import { expect, test } from "vitest";
import { LocationView } from "../../src/backup/writing/location-view.ts";

const endAt = (index: number) => ({ generation: 1, index });

async function start() {
  const time = { now: 0 };
  const settings = { backupMs: 3_600_000 };
  const location = new LocationView({ settings, clock: { now: () => time.now } });
  /** Begins a listing. The returned function ends it. */
  const begin = () => {
    const listedAt = ++time.now;
    const response = Promise.withResolvers();
    const done = location.refresh(() => response.promise);
    return (index: number, backupNames = "") => {
      response.resolve({ listedAt, end: endAt(index), backupNames });
      return done;
    };
  };
  await begin()(10);
  return { location, begin, time };
}

test("a listing keeps the end of an upload that has overtaken it", async () => {
  const { location, begin } = await start();
  const finish = begin();
  location.extendTo(endAt(20));
  await finish(10, "new");
  expect(location.current).toMatchObject({ end: endAt(20), backupNames: "new" });
});

test("a listing that another has overtaken changes nothing", async () => {
  const { location, begin } = await start();
  const finish = begin();
  await begin()(10, "new");
  await finish(10, "old");
  expect(location.current.backupNames).toBe("new");
});

test("a listing that begins after an upload shows that its part is lost", async () => {
  const { location, begin } = await start();
  location.extendTo(endAt(20));
  await begin()(10);
  expect(location.current.end).toEqual(endAt(10));
});

test("the location is unreadable from a failed listing until one succeeds", async () => {
  const { location, begin, time } = await start();
  await expect(location.refresh(() => Promise.reject(new Error("down")))).rejects.toThrow("down");
  time.now += 500;
  expect(location.unreadableMs).toBe(500);
  await begin()(10);
  expect(location.unreadableMs).toBe(0);
});
