/** When a node that starts lets clients in, who may be users that it does not know yet. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { encodeCommand, type Command } from "../../src/kv/commands/command.ts";
import { openGate } from "../../src/server/open-gate.ts";
import { Gate } from "../../src/service/gate.ts";
import { nodeClock } from "../../src/lib/node-clock.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import { eventually } from "../support/eventually.ts";

const ELECTION_MS = 500;
const LONG_MS = 100 * ELECTION_MS;
beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A node that has this command in its log, and may hear a leader. */
function start(command: Command, lastContactMs: number | null, bytesMax?: number) {
  const entryAt = () => ({ kind: "command", data: encodeCommand(command).slice(0, bytesMax) });
  const raft = { core: { log: { applied: 0, lastIndex: 1, entryAt } } };
  let catchUp = () => {};
  const whenCaughtUp = (run: () => void) => {
    catchUp = run;
  };
  // Each slice uses up the time of its iteration.
  let now = 0;
  const scheduler = new Scheduler({ ...nodeClock, now: () => (now += 5) });
  const service = { scheduler, whenCaughtUp, raftStatus: () => ({ lastContactMs }) };
  const gate = new Gate();
  openGate(gate, { opened: { raft }, service } as never, ELECTION_MS);
  return { gate, catchUp: () => catchUp() };
}

const clock = { type: "clock" } as const;
const enable = { type: "auth", change: { type: "enable", passwordHash: "h" } } as const;

test("requests wait until the node has caught up, and after a while are told why", async () => {
  const { gate, catchUp } = start(clock, 0);
  const quick = start(clock, 0);
  const wait = quick.gate.catchingUp?.();
  quick.catchUp();
  await vi.advanceTimersByTimeAsync(1);
  await wait;
  expect(quick.gate.open()).toBe(quick.gate.service);
  expect(gate.catchingUp).not.toBe(null);
  vi.advanceTimersByTime(LONG_MS);
  expect(gate.catchingUp).toBe(null);
  expect(() => gate.open()).toThrow("waiting for a leader, to confirm current permissions");
  catchUp();
  expect(gate.open()).toBe(gate.service);
});

test("those that have waited go on in slices, as together they would hold the loop", async () => {
  vi.useRealTimers();
  const { gate, catchUp } = start(clock, 0);
  let gone = 0;
  for (let i = 0; i < 100; i++) void gate.catchingUp?.().then(() => gone++);
  catchUp();
  for (let i = 0; i < 3; i++) await new Promise(setImmediate);
  expect(gone).toBeOneOf([1, 2, 3]);
  await eventually(() => expect(gone).toBe(100));
});

test("connections that have waited are accepted one by one, and all at a stop", async () => {
  vi.useRealTimers();
  const { gate, catchUp } = start(clock, 0);
  let accepted = 0;
  for (let i = 0; i < 100; i++) gate.whenStarted(() => void accepted++);
  catchUp();
  for (let i = 0; i < 3; i++) await new Promise(setImmediate);
  expect(accepted).toBeOneOf([1, 2, 3]);
  gate.stop();
  expect(accepted).toBe(100);
});

test("who hears none serves what it has, unless its log tells of changes of users", () => {
  const { gate } = start(clock, null);
  expect(gate.service).toBe(null);
  vi.advanceTimersByTime(LONG_MS);
  expect(gate.service).not.toBe(null);
  const other = start(enable, null);
  vi.advanceTimersByTime(LONG_MS);
  expect(other.gate.service).toBe(null);
});

test("only the types of the commands are read, as a long log would hold the event loop", () => {
  const author = { user: "root", authRevision: 1 };
  const change = start({ type: "as", author, command: enable }, null);
  const typeOnly = start({ type: "compact", revision: 7 }, null, 2);
  const noType = start(clock, null, 1);
  vi.advanceTimersByTime(LONG_MS);
  expect(change.gate.service).toBe(null);
  expect(typeOnly.gate.service).not.toBe(null);
  expect(noType.gate.service).toBe(null);
});
