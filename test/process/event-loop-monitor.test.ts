/** Who held the event loop: measured by the processor time of this process alone. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { WorkProfiler } from "../../src/lib/work-profiler.ts";
import { LongTurns, processorMs } from "../../src/process/event-loop-monitor.ts";
import { eventually } from "../support/eventually.ts";
import { collect } from "../support/memory-in-use.ts";

const ELECTION_MS = 400;
const NEVER = new Int32Array(new SharedArrayBuffer(4));
const warn = vi.fn<(fields: { during: Date[] }, line: string) => void>();
let turns: WorkProfiler;
let long: LongTurns;
let stop = () => {};
/** Only `work` adds to it, so a stall of the machine changes no result. */
let workedMs = 0;

function start(electionMs = ELECTION_MS, worked = () => workedMs): void {
  stop();
  // A collection of older garbage would take the blame for the work of a test.
  collect();
  warn.mockClear();
  turns = new WorkProfiler(() => performance.now(), worked);
  long = new LongTurns(turns, { warn } as never, electionMs);
  stop = long.start();
}

beforeEach(() => start());
afterEach(() => stop());

/** Blocks the event loop, and counts as so much processor time. It makes no garbage. */
function work(ms: number): void {
  Atomics.wait(NEVER, 0, 0, ms + 1);
  workedMs += ms;
}

const nextTurn = () => new Promise((resolve) => setTimeout(resolve, 0));

/** However busy the machine is, there is a look before each of these timers: they are longer. */
async function looks(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setTimeout(resolve, 40));
}

test("the one who held it most is named, in the status and once in the log", async () => {
  await nextTurn();
  turns.begin("a snapshot");
  work(50);
  const midway = Date.now();
  work(50);
  turns.begin("a list");
  work(20);
  await eventually(() => expect(long.longest).toMatchObject({ by: "a snapshot" }));
  expect(long.longest?.ms).toBeGreaterThanOrEqual(100);
  const [{ during }, line] = must(warn.mock.calls[0], "a warning");
  expect(line).toMatch(/blocked for \d+ ms by a snapshot/);
  expect(during.map((time) => Math.sign(time.getTime() - midway))).toEqual([-1, 1]);
  turns.begin("a list");
  work(60);
  await nextTurn();
  await looks();
  expect(long.longest).toMatchObject({ by: "a snapshot" });
  expect(warn).toHaveBeenCalledOnce();
});

test("work is not blamed for a garbage collection in the middle of it", async () => {
  await nextTurn();
  turns.begin("a list");
  const endsAt = performance.now() + 60;
  while (performance.now() < endsAt) collect();
  workedMs += 60;
  await eventually(() => expect(long.longest).toMatchObject({ by: "garbage collection" }));
});

test("many small pieces at once count when they take half an election timeout", async () => {
  const workOften = (times: number) => {
    for (let i = 0; i < times; i++) {
      turns.begin("a put");
      work(2);
    }
  };
  await nextTurn();
  workOften(40);
  await looks();
  expect(long.longest).toBeNull();
  workOften(ELECTION_MS / 2 / 2 + 3);
  await eventually(() =>
    expect(long.longest).toMatchObject({ by: "many tasks at once, such as a put" }),
  );
});

test("pieces without names do not add up if the event loop goes on between them", async () => {
  for (let i = 0; i < 20; i++) {
    await new Promise(setImmediate);
    work(15);
  }
  await looks();
  expect(long.longest).toBeNull();
});

test("a node that is busy all the time has held nothing, if the event loop goes on", async () => {
  start(50);
  for (let i = 0; i < 30; i++) {
    await new Promise(setImmediate);
    turns.begin("a put");
    work(15);
  }
  await looks();
  expect(long.longest).toBeNull();
});

test("a process that stood still has held nothing", async () => {
  start(ELECTION_MS, processorMs);
  await nextTurn();
  Atomics.wait(NEVER, 0, 0, 200);
  await looks();
  expect(long.longest).toBeNull();
  expect(warn).not.toHaveBeenCalled();
});
