/** When a node's queue sends, holds and refuses writes, on a simulated clock. */
import { expect, test } from "vitest";
import { UNGUARDED } from "../../src/lib/guard.ts";
import { timeoutsFor } from "../../src/lib/timeouts.ts";
import { LeaderWatch } from "../../src/service/leader/leader-watch.ts";
import { WriteQueue } from "../../src/service/queue/write-queue.ts";
import { EventQueue } from "../verify/sim/events.ts";

const WINDOW_BYTES = 10_000;

/** A queue whose writes become entries 1, 2, and so on. The test says which are delivered. */
function setUp({ leader = "n1", isUrgent = false } = {}) {
  const events = new EventQueue();
  const clock = {
    now: () => events.now,
    after: (ms, run) => events.after(ms, run),
    defer: (run) => events.after(0, run),
  };
  const leaders = new LeaderWatch("n1");
  leaders.update({ term: 1, role: "follower", leader });
  const seen = { sent: [], refused: [], lateAt: [], delivered: 0, calls: [], reports: [] };
  const queue = new WriteQueue({
    node: {
      backlog: { deliveredIndex: () => seen.delivered },
      submit: ([{ name }], done) => done({ index: seen.sent.push(name), term: 1 }),
    },
    calls: {
      forward: (_leader, commands) => new Promise(() => seen.calls.push([events.now, commands])),
    },
    isUrgent,
    leaders,
    clock,
    guard: UNGUARDED,
    timeouts: timeoutsFor(1_000),
    windowBytesMin: WINDOW_BYTES,
    onLate: (forwardsSlowly) => {
      seen.lateAt.push(events.now);
      seen.reports.push(forwardsSlowly);
    },
  });
  const add = (name, bytes: number, timeoutMs = 60_000) => {
    const onTooLate = () => seen.refused.push(name);
    const command = { name, length: bytes };
    return queue.add({ command, deadline: events.now + timeoutMs, onReply() {}, onTooLate });
  };
  const runFor = (ms: number) => {
    let isOver = false;
    events.after(ms, () => (isOver = true));
    while (!isOver) events.step();
  };
  /** Delivers all that was sent, after a round trip. Returns how many writes that were. */
  const deliverAfter = (ms: number): number => {
    const count = seen.sent.length - seen.delivered;
    runFor(ms);
    seen.delivered += count;
    runFor(11);
    return count;
  };
  return { queue, leaders, seen, add, runFor, deliverAfter };
}

test("an idle node sends a write of any size at once, and the others follow in order", () => {
  const { seen, add, runFor, deliverAfter } = setUp();
  add("large", 10_000_000);
  for (const name of ["a", "b", "c"]) add(name, 10);
  runFor(1_000);
  expect(seen.sent).toEqual(["large"]);
  deliverAfter(0);
  expect(seen.sent).toEqual(["large", "a", "b", "c"]);
});

test("a burst soon fills a fast link, and the window is small again after a short pause", () => {
  const { queue, seen, add, runFor, deliverAfter } = setUp();
  const tickets = Array.from({ length: 500 }, (_, at) => add(at, 1_000));
  const rounds = [1, 2, 3].map(() => deliverAfter(90));
  expect(rounds[1]).toBeLessThanOrEqual(9 * rounds[0]);
  expect(rounds[0] + rounds[1] + rounds[2]).toBe(500);
  while (deliverAfter(10) > 0);
  // The queue asks for deliveries only while writes wait. The last ones end by being applied.
  for (const ticket of tickets) queue.onDelivered(ticket);
  runFor(100);
  for (let at = 0; at < 300; at++) add(at, 1_000);
  expect(seen.sent.length - 500).toBe(rounds[0]);
});

test.each([
  { kind: "large writes", bytes: 5_000, sent: ["first"] },
  { kind: "small writes", bytes: 10, sent: ["first", "second"] },
  { kind: "renewals", bytes: 5_000, isUrgent: true, sent: ["first", "second"] },
])("half a second in transit closes the window only for large writes: $kind", (row) => {
  const { seen, add, runFor } = setUp(row);
  add("first", row.bytes);
  runFor(600);
  add("second", 10);
  runFor(100);
  expect(seen.sent).toEqual(row.sent);
});

test("a follower forwards two calls at once, and up to eight after a delay", () => {
  const { queue, seen, add, runFor } = setUp({ leader: "n2" });
  const tickets = [1, 1, 8, 10, 10, 10, 10, 10, 10, 10].map((ms) => {
    const ticket = add("write", 1);
    runFor(ms);
    return ticket;
  });
  expect(seen.calls.map(([at]) => at)).toEqual([0, 1, 3, 10, 20, 30, 40, 50]);
  expect(tickets.slice(7).map((ticket) => queue.withdraw(ticket))).toEqual([false, true, true]);
});

test("on a slow link, the window holds about half a second of writes", () => {
  const { seen, add, runFor } = setUp();
  for (let at = 0; at < 5_000; at++) add(at, 1_000);
  const backlogs = [];
  // The link carries 200 writes a second.
  for (let step = 0; step < 1_000; step++) {
    seen.delivered = Math.min(seen.delivered + 2, seen.sent.length);
    runFor(10);
    backlogs.push(seen.sent.length - seen.delivered);
  }
  expect(Math.max(...backlogs)).toBeLessThan(250);
  expect(Math.max(...backlogs.slice(200))).toBeLessThan(130);
  expect(seen.delivered).toBeGreaterThan(1_950);
});

test("a withdrawn write is never sent, and a sent one cannot be withdrawn", () => {
  const { queue, seen, add, deliverAfter } = setUp();
  const tickets = [add("sent", WINDOW_BYTES), add("withdrawn", 10)];
  add("last", 10);
  expect(tickets.map((ticket) => queue.withdraw(ticket))).toEqual([false, true]);
  deliverAfter(10);
  expect(seen.sent).toEqual(["sent", "last"]);
});

test("a write is not sent after its deadline, even if its timer is late", () => {
  const { seen, add, deliverAfter } = setUp();
  add("first", WINDOW_BYTES);
  add("overdue", 10, 100);
  deliverAfter(100);
  expect(seen).toMatchObject({ sent: ["first"], refused: ["overdue"] });
});

test.each([
  { behind: 0, refused: [] },
  { behind: 10 * WINDOW_BYTES, refused: ["hurried"] },
  { bytes: WINDOW_BYTES, behind: 0, refused: ["hurried"] },
])("a write close to its deadline gives way only to a full queue", (row) => {
  const { bytes = 10, behind, refused } = row;
  const { seen, add, deliverAfter } = setUp();
  add("first", WINDOW_BYTES);
  add("hurried", bytes, 5_000);
  add("next", behind);
  deliverAfter(4_500);
  expect(seen.refused).toEqual(refused);
});

test("the writes that an earlier leader has not delivered do not block the next leader's", () => {
  const { leaders, seen, add, runFor } = setUp();
  add("lost", WINDOW_BYTES);
  add("next", 10);
  leaders.update({ term: 1, role: "follower", leader: "n1" });
  runFor(100);
  expect(seen.sent).toEqual(["lost"]);
  leaders.update({ term: 2, role: "follower", leader: "n1" });
  runFor(1);
  expect(seen.sent).toEqual(["lost", "next"]);
});

test("a write that was withdrawn does not delay the writes to a new leader", () => {
  const { queue, leaders, seen, add, runFor } = setUp();
  add("lost", WINDOW_BYTES);
  queue.withdraw(add("late", WINDOW_BYTES));
  add("next", 10);
  leaders.update({ term: 2, role: "follower", leader: "n1" });
  runFor(1);
  expect(seen.sent).toEqual(["lost", "next"]);
});

test("writes are late while the oldest has waited for half a request timeout", () => {
  const { queue, seen, add, runFor, deliverAfter } = setUp();
  add("first", WINDOW_BYTES);
  const hasty = add("hasty", 10);
  add("last", 10);
  runFor(2_400);
  queue.withdraw(hasty);
  deliverAfter(1_200);
  runFor(5_000);
  expect(seen.lateAt).toEqual([2_500, 3_000, 3_500]);
});

test("a write that delays no other write is late only once, when its request ends", () => {
  const { queue, seen, add, runFor } = setUp();
  const ticket = add("large", WINDOW_BYTES, 5_000);
  runFor(5_000);
  queue.withdraw(ticket);
  runFor(10_000);
  expect(seen.lateAt).toEqual([5_000]);
});

test.each([
  { bytes: 10, isLate: false },
  { bytes: WINDOW_BYTES, isLate: true },
])("writes with short timeouts are late only as a large part of the load: $bytes", (row) => {
  const { queue, seen, add, runFor, deliverAfter } = setUp();
  for (let round = 0; round < 50; round++) {
    add("patient", 3 * WINDOW_BYTES);
    runFor(600);
    const hasty = add("hasty", row.bytes, 200);
    runFor(200);
    expect(queue.withdraw(hasty)).toBe(true);
    deliverAfter(0);
  }
  expect(seen.lateAt.length > 0).toBe(row.isLate);
});

test.each([
  { leader: "n1", forwardsSlowly: false },
  { leader: "n2", forwardsSlowly: true },
])("a report of late writes says whether they wait to reach the leader $leader", (row) => {
  const { queue, seen, add, runFor } = setUp(row);
  const ticket = add("large", WINDOW_BYTES);
  runFor(5_000);
  queue.withdraw(ticket);
  expect(seen.reports).toEqual([row.forwardsSlowly]);
});
