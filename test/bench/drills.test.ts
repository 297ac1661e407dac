/** How the drills count failures and pauses, and which goals they report as missed. */
import { expect, test } from "vitest";
import {
  BASELINE,
  figuresOf,
  type Outcome,
  OWN_CLIENT,
  reportOf,
} from "../../bench/drills/report.ts";

function ended(kind: Outcome["kind"], times: number[], error: string | null = null): Outcome[] {
  return times.map((at) => ({ kind, at, error }));
}

test.each([
  ["between two writes", [190, 110, 120], 70],
  ["that begins with the fault", [5, 180], 80],
  ["that never ends", [110, 900], 90],
])("a pause %s is measured, although reads succeed", (_, writes, pauseMs) => {
  const others = [...ended("read", [125, 150, 175]), ...ended("write", [150, 300], "timeout")];
  const figures = figuresOf([...ended("write", writes), ...others], 100, 200);
  expect(figures).toEqual({ failed: 2, pauseMs, isLockLost: false });
});

test("the report has a row for each fault, and names the missed goals", () => {
  const [restart, kill] = [{ name: "Restart", isPlanned: true }, { name: "Kill" }];
  const usual = { failed: 1, pauseMs: 1_000, isLockLost: false, elections: 1 };
  const lockLost = { ...usual, ...figuresOf(ended("lock", [0], "lost"), 0, 2_000) };
  const { table, missed } = reportOf([
    { fault: restart, client: OWN_CLIENT, ...lockLost },
    ...["nginx", BASELINE].map((client) => ({ fault: restart, client, ...usual })),
    ...[OWN_CLIENT, "nginx", BASELINE].map((client) => ({ fault: kill, client, ...usual })),
  ]);
  expect(table.split("\n").slice(2)).toEqual([
    "|Restart|0 failed, 2.0 s pause, lock lost|1 failed, 1.0 s pause|1 failed, 1.0 s pause|1 / 1|",
    "|Kill|1 failed, 1.0 s pause|1 failed, 1.0 s pause|1 failed, 1.0 s pause|1 / 1|",
  ]);
  expect(missed).toEqual([
    "missed: Restart, Quorate's client: the lock was lost",
    "missed: Restart, Quorate's client: a pause of 2.0 s, etcd's is 1.0 s",
    "missed: Restart, nginx: 1 failed",
    "missed: Kill, Quorate's client: 1 failed",
  ]);
});

test("the report gives a range where the rounds differ", () => {
  const usual = { fault: { name: "Kill" }, isLockLost: false };
  const { table, missed } = reportOf([
    { ...usual, client: OWN_CLIENT, failed: 68, pauseMs: 700, elections: 1 },
    { ...usual, client: OWN_CLIENT, failed: 0, pauseMs: 1_150, elections: 2 },
    { ...usual, client: OWN_CLIENT, failed: 9, pauseMs: 800, elections: 1 },
    ...[980, 1_000, 1_040].map((pauseMs) => {
      return { ...usual, client: BASELINE, failed: 5, pauseMs, elections: 1 };
    }),
  ]);
  expect(table.split("\n")[2]).toBe(
    "|Kill|0 to 68 failed, 0.7 to 1.2 s pause|5 failed, 1.0 s pause|1 to 2 / 1|",
  );
  expect(missed).toEqual(["missed: Kill, Quorate's client: 68 failed"]);
});

test.each([
  [{ failed: 4, elections: 0 }, []],
  [{ failed: 5, elections: 0 }, ["missed: Slow, Quorate's client: 5 failed, and 5 on etcd"]],
  [{ failed: 0, elections: 2 }, ["missed: Slow: the leader did not stay"]],
])("with all members slow, the leader must stay and fail less than etcd: %o", (own, goals) => {
  const usual = { fault: { name: "Slow", slowsAll: true }, pauseMs: 1_000, isLockLost: false };
  const { missed } = reportOf([
    { ...usual, client: OWN_CLIENT, ...own },
    { ...usual, client: BASELINE, failed: 5, elections: 1 },
  ]);
  expect(missed).toEqual(goals);
});
