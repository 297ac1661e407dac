/** Who held the event loop: measured by the processor time of this process alone. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Turns } from "../../src/lib/turns.ts";
import { LongTurns, processorMs } from "../../src/server/long-turns.ts";
import { eventually } from "../eventually.ts";

const ELECTION_MS = 400;
const warn = vi.fn<(line: string) => void>();
let turns: Turns;
let long: LongTurns;
let stop: () => void;

beforeEach(() => {
  warn.mockClear();
  turns = new Turns(() => performance.now(), processorMs);
  long = new LongTurns(turns, { warn } as never, ELECTION_MS);
  stop = long.start();
});

afterEach(() => stop());

/** Uses the processor for so long, however busy the machine is. */
function work(ms: number): void {
  const endsAt = processorMs() + ms;
  while (processorMs() < endsAt);
}

const nextTurn = () => new Promise((resolve) => setTimeout(resolve, 0));

/** However busy the machine is, there is a look before each of these timers: they are longer. */
async function looks(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setTimeout(resolve, 40));
}

test("the one who held it most is named, in the status and once in the log", async () => {
  await nextTurn();
  turns.begin("a snapshot");
  work(100);
  turns.begin("a list");
  work(20);
  await eventually(() => expect(long.longest).toMatchObject({ by: "a snapshot" }));
  expect(long.longest?.ms).toBeGreaterThanOrEqual(100);
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/held for \d+ ms by a snapshot/)]]);
  turns.begin("a list");
  work(60);
  await nextTurn();
  await looks();
  expect(long.longest).toMatchObject({ by: "a snapshot" });
  expect(warn).toHaveBeenCalledOnce();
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
  workOften(ELECTION_MS / 2 / 2 + 1);
  await eventually(() => expect(long.longest).toMatchObject({ by: "much at once, as a put" }));
});

test("pieces without names do not add up if the event loop goes on between them", async () => {
  for (let i = 0; i < 20; i++) {
    await new Promise(setImmediate);
    work(15);
  }
  await looks();
  expect(long.longest).toBeNull();
});

test("a process that stood still has held nothing", async () => {
  await nextTurn();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
  await looks();
  expect(long.longest).toBeNull();
  expect(warn).not.toHaveBeenCalled();
});
