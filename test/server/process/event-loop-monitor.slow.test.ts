/** Detecting the tasks that block the event loop, based on this process's CPU time. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { WorkProfiler } from "../../../src/server/process/work-profiler.ts";
import { EventLoopMonitor, cpuTimeMs } from "../../../src/server/process/event-loop-monitor.ts";
import { eventually } from "../../support/until.ts";
import { collect } from "../../support/memory-in-use.ts";

const ELECTION_MS = 400;
const NEVER = new Int32Array(new SharedArrayBuffer(4));
const warn = vi.fn<(fields: { during: Date[] }, line: string) => void>();
let turns: WorkProfiler;
let monitor: EventLoopMonitor;
let stop = () => {};
/** The simulated CPU time. Only `work` advances it, so machine stalls do not affect results. */
let workedMs = 0;

function start(electionMs = ELECTION_MS, worked = () => workedMs): void {
  stop();
  // Collect old garbage now, or its collection would be reported instead of the test's work.
  collect();
  warn.mockClear();
  turns = new WorkProfiler(() => performance.now(), worked);
  monitor = new EventLoopMonitor(turns, { warn } as never, electionMs);
  stop = monitor.start();
}

beforeEach(() => start());
afterEach(() => stop());

/** Blocks the event loop for `ms` and counts that as CPU time, without allocating. */
function work(ms: number): void {
  Atomics.wait(NEVER, 0, 0, ms + 1);
  workedMs += ms;
}

const nextTurn = () => new Promise((resolve) => setTimeout(resolve, 0));

/** Waits longer than the monitor's interval, so that a check has run even on a busy machine. */
async function waitForChecks(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setTimeout(resolve, 40));
}

test("the task that blocked the event loop longest is reported, and logged once", async () => {
  await nextTurn();
  turns.begin("a snapshot");
  work(50);
  const midway = Date.now();
  work(50);
  turns.begin("a list");
  work(20);
  await eventually(() => expect(monitor.longest).toMatchObject({ by: "a snapshot" }));
  expect(monitor.longest?.ms).toBeGreaterThanOrEqual(100);
  const [{ during }, line] = must(warn.mock.calls[0], "a warning");
  expect(line).toMatch(/blocked for \d+ ms by a snapshot/);
  expect(during.map((time) => Math.sign(time.getTime() - midway))).toEqual([-1, 1]);
  turns.begin("a list");
  work(60);
  await nextTurn();
  await waitForChecks();
  expect(monitor.longest).toMatchObject({ by: "a snapshot" });
  expect(warn).toHaveBeenCalledOnce();
});

test("an event loop stall spent mostly in GC is attributed to GC, not to the task", async () => {
  await nextTurn();
  turns.begin("a list");
  const endsAt = performance.now() + 60;
  while (performance.now() < endsAt) collect();
  workedMs += 60;
  await eventually(() => expect(monitor.longest).toMatchObject({ by: "garbage collection" }));
});

test("consecutive short tasks count as a stall at half an election timeout in total", async () => {
  const workOften = (times: number) => {
    for (let i = 0; i < times; i++) {
      turns.begin("a put");
      work(2);
    }
  };
  await nextTurn();
  workOften(40);
  await waitForChecks();
  expect(monitor.longest).toBeNull();
  workOften(ELECTION_MS / 2 / 2 + 3);
  await eventually(() =>
    expect(monitor.longest).toMatchObject({ by: "many tasks at once, such as a put" }),
  );
});

test("short tasks in separate event loop iterations do not add up to a stall", async () => {
  for (let i = 0; i < 20; i++) {
    await new Promise(setImmediate);
    work(15);
  }
  await waitForChecks();
  expect(monitor.longest).toBeNull();
});

test("a constantly busy node reports no stall if it yields to the event loop", async () => {
  start(50);
  for (let i = 0; i < 30; i++) {
    await new Promise(setImmediate);
    turns.begin("a put");
    work(15);
  }
  await waitForChecks();
  expect(monitor.longest).toBeNull();
});

test("a pause that uses no CPU time is not reported as an event loop stall", async () => {
  start(ELECTION_MS, cpuTimeMs);
  await nextTurn();
  Atomics.wait(NEVER, 0, 0, 200);
  await waitForChecks();
  expect(monitor.longest).toBeNull();
  expect(warn).not.toHaveBeenCalled();
});
