/** When a node's queue sends, holds and refuses writes, on a simulated clock. */
import { expect, test } from "vitest";
import { UNGUARDED } from "../../src/lib/guard.ts";
import { timeoutsFor } from "../../src/lib/timeouts.ts";
import { LeaderWatch } from "../../src/service/cluster/leader-watch.ts";
import { WriteQueue } from "../../src/service/write-queue.ts";
import { EventQueue } from "../verify/sim/events.ts";

const WINDOW_BYTES = 10_000;

/** A queue whose writes become entries 1, 2, and so on. The test says which are delivered. */
function setUp() {
  const events = new EventQueue();
  const clock = {
    now: () => events.now,
    after: (ms, run) => events.after(ms, run),
    defer: (run) => events.after(0, run),
  };
  const leaders = new LeaderWatch("n1");
  leaders.update({ term: 1, role: "follower", leader: "n2" });
  const seen = { sent: [], refused: [], lateAt: [], delivered: 0 };
  const queue = new WriteQueue({
    backlog: { deliveredIndex: () => seen.delivered },
    leaders,
    clock,
    guard: UNGUARDED,
    timeouts: timeoutsFor(1_000),
    windowBytesMin: WINDOW_BYTES,
    onLate: () => seen.lateAt.push(events.now),
  });
  const add = (name, bytes: number, timeoutMs = 60_000) => {
    const onTurn = (ticket) => queue.onAppended(ticket, seen.sent.push(name));
    const onTooLate = () => seen.refused.push(name);
    return queue.add({ onTurn, onTooLate }, bytes, events.now + timeoutMs);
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

test("the window grows on a fast link, and is small again after an idle time", () => {
  const { queue, seen, add, runFor, deliverAfter } = setUp();
  const tickets = Array.from({ length: 300 }, (_, at) => add(at, 1_000));
  const rounds = [1, 2, 3, 4].map(() => deliverAfter(10));
  for (const at of [1, 2, 3]) expect(rounds[at]).toBeGreaterThan(1.8 * rounds[at - 1]);
  while (deliverAfter(10) > 0);
  // The queue asks for deliveries only while writes wait. The last ones end by being applied.
  for (const ticket of tickets) queue.onDelivered(ticket);
  runFor(10_000);
  for (let at = 0; at < 300; at++) add(at, 1_000);
  expect(seen.sent.length - 300).toBe(rounds[0]);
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
  expect(Math.max(...backlogs)).toBeLessThan(130);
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
])("a write close to its deadline gives way only to a full queue", ({ behind, refused }) => {
  const { seen, add, deliverAfter } = setUp();
  add("first", WINDOW_BYTES);
  add("hurried", 10, 5_000);
  add("next", behind);
  deliverAfter(4_500);
  expect(seen.refused).toEqual(refused);
});

test("the writes that an earlier leader has not delivered do not block the next leader's", () => {
  const { leaders, seen, add, runFor } = setUp();
  add("lost", WINDOW_BYTES);
  add("next", 10);
  leaders.update({ term: 1, role: "follower", leader: "n2" });
  runFor(100);
  expect(seen.sent).toEqual(["lost"]);
  leaders.update({ term: 2, role: "follower", leader: "n2" });
  runFor(1);
  expect(seen.sent).toEqual(["lost", "next"]);
});

test("after an overload, writes let renewals reach a new leader first", () => {
  const { queue, leaders, seen, add, runFor } = setUp();
  add("lost", WINDOW_BYTES);
  queue.withdraw(add("late", 10));
  add("next", 10);
  leaders.update({ term: 2, role: "follower", leader: "n3" });
  // A follower that is behind repeats a refused renewal at the leader after 500 ms.
  runFor(700);
  expect(seen.sent).toEqual(["lost"]);
  runFor(400);
  expect(seen.sent).toEqual(["lost", "next"]);
});

test("writes are reported as late when they fail in the queue, or wait a request timeout", () => {
  const { queue, seen, add, runFor } = setUp();
  add("first", WINDOW_BYTES);
  const [hasty, next, patient] = ["hasty", "next", "patient"].map((name) => add(name, 10));
  add("last", 10);
  runFor(100);
  queue.withdraw(hasty);
  queue.withdraw(next);
  runFor(900);
  queue.withdraw(patient);
  runFor(4_800);
  expect(seen.lateAt).toEqual([100, 1_000, 5_000, 5_500]);
});
