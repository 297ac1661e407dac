/** An entry is written at time 0. The cluster runs for 1 s, and then has no leader for 9 s. */
import { expect, test } from "vitest";
import { BacklogAge } from "../../src/backup/writing/backlog-age.ts";
import { WallClocks } from "../../src/core/kv/mvcc/wall-clocks.ts";

const HOUR_MS = 3_600_000;
const WAITING = { index: 1, term: 1, time: 0 };
const BEFORE_OUTAGE = { index: 2, term: 1, time: 1_000 };
const AFTER_OUTAGE = { index: 3, term: 2, time: 1_000 };

function backlog({ logged = [], ownErrorMs = 0 }) {
  const clock = { ms: 10_000, now: () => clock.ms };
  const clocks = new WallClocks(logged.map(([since, offset]) => ({ since, offset })));
  const source = { store: { times: { clocks } } };
  return { clock, age: new BacklogAge({ source, clock, wallClock: () => clock.ms + ownErrorMs }) };
}

test("a running node counts an outage, also for an entry that is first only later", () => {
  const { clock, age } = backlog({});
  clock.ms = 1_000;
  age.noteApplied(BEFORE_OUTAGE);
  clock.ms = 10_000;
  age.noteApplied(AFTER_OUTAGE);
  age.countFrom(WAITING);
  expect(age.ms).toBe(10_000);
});

test.each([
  ["before a new leader is elected", BEFORE_OUTAGE, { logged: [[0, 0]] }],
  [
    "if its own clock is behind",
    AFTER_OUTAGE,
    {
      logged: [
        [0, 0],
        [1_001, 9_000],
      ],
      ownErrorMs: -HOUR_MS,
    },
  ],
  [
    "if the leader's clock was ahead at the write",
    BEFORE_OUTAGE,
    {
      logged: [
        [0, HOUR_MS],
        [500, 0],
      ],
    },
  ],
  [
    "if the leader's clock was ahead before and after it",
    BEFORE_OUTAGE,
    {
      logged: [
        [-500, HOUR_MS],
        [0, 0],
        [500, HOUR_MS],
      ],
    },
  ],
])("a restarted node counts its downtime %s", (_, last, options) => {
  const { age } = backlog(options);
  age.start(BEFORE_OUTAGE.index);
  age.noteApplied(last);
  age.countFrom(WAITING);
  expect(age.ms).toBeCloseTo(10_000, -1);
});

test("entries that a node applies late do not make earlier ones look younger", () => {
  const { clock, age } = backlog({});
  age.countFrom(WAITING);
  age.noteApplied({ index: 5, term: 1, time: 10_000 });
  clock.ms = 15_000;
  for (const index of [6, 7]) age.noteApplied({ index, term: 1, time: 10_000 + index });
  age.countFrom(BEFORE_OUTAGE);
  expect(age.ms).toBe(14_000);
});
