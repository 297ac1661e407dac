/** How sliced work shares the event loop. */
import { expect, test } from "vitest";
import { Scheduler } from "../../../src/lib/scheduler.ts";

/** A simulated event loop, in which only the work items advance the clock. */
function loop(cores = 1) {
  const deferred = [];
  const done = [];
  let ms = 0;
  let throttledMs = 0;
  const scheduler = new Scheduler({
    now: () => ms + throttledMs,
    cpuTime: () => ms,
    defer: (run) => deferred.push(run),
  });
  const work = (name: string, takesMs: number) => () => {
    ms += takesMs;
    throttledMs += takesMs * (1 / cores - 1);
    done.push(name);
  };
  const iterate = () => {
    for (const run of deferred.splice(0)) run();
    return done.splice(0).join();
  };
  return { scheduler, work, iterate, isIdle: () => deferred.length === 0 };
}

test.each([1, 0.1])("with %s cores, queues share an iteration's budget round-robin", (cores) => {
  const { scheduler, work, iterate, isIdle } = loop(cores);
  for (const name of ["a1", "a2", "a3", "a4"]) scheduler.defer("a", work(name, 1));
  scheduler.defer("b", work("b1", 1));
  expect([iterate(), iterate(), iterate()]).toEqual(["a1,b1", "a2,a3", "a4"]);
  expect(isIdle()).toBe(true);
});

test("Raft work runs before other tasks, and does not use up their time budget", () => {
  const { scheduler, work, iterate } = loop();
  for (const name of ["a1", "a2"]) scheduler.defer("a", work(name, 0.5));
  scheduler.deferUrgent(work("raft", 10));
  expect(iterate()).toBe("raft,a1,a2");
});

test("an iteration runs a bounded number of tasks, even if no time passes", () => {
  const { scheduler, work, iterate } = loop();
  for (let at = 0; at < 100; at++) scheduler.defer("a", work("a", 0));
  expect([iterate(), iterate()].map((done) => done.split(",").length)).toEqual([64, 36]);
});

test.each([1, 0.1])("with %s cores, each iteration has a new budget for inline work", (cores) => {
  const { scheduler, work, iterate } = loop(cores);
  expect(scheduler.hasTime()).toBe(true);
  work("inline", 10)();
  expect(scheduler.hasTime()).toBe(true);
  work("inline", 10)();
  expect(scheduler.hasTime()).toBe(false);
  iterate();
  expect(scheduler.hasTime()).toBe(true);
});

test("each kind of traffic gets a share, although another has spent the iteration's budget", () => {
  const { scheduler, work } = loop();
  const started = ["HTTP/2", "HTTP/1", "renewals", "HTTP/2"].map((traffic) => {
    let count = 0;
    for (; scheduler.mayStart(traffic); count++) work(traffic, 1)();
    return count;
  });
  expect(started).toEqual([20, 5, 5, 0]);
});

test("each iteration makes progress, even if a pause follows every reading of the clock", () => {
  const deferred = [];
  let ms = 0;
  const scheduler = new Scheduler({ now: () => (ms += 100), defer: (run) => deferred.push(run) });
  const done = [];
  for (const name of ["a1", "a2"]) scheduler.defer("a", () => done.push(name));
  for (const run of deferred.splice(0)) run();
  expect(done).toEqual(["a1"]);
  const started = ["HTTP/1", "HTTP/1", "HTTP/1", "renewals"].map((traffic) => {
    return scheduler.mayStart(traffic);
  });
  expect(started).toEqual([true, true, false, true]);
});
