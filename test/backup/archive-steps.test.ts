/** When a member repeats a full backup that another one has begun. */
import { expect, test } from "vitest";
import { nextStep } from "../../src/backup/writing/archive-steps.ts";

const settings = { backupMs: 3_600_000, partMs: 1_000, keep: 3, queueBytesMax: 4_000 };

test.each([
  ["without a backlog", 0, 30],
  ["that shares the link with a backlog", 10_000, 90],
])("the next member waits for a running backup %s", (_, bytes, intervals) => {
  const survey = { base: null, damage: null, isBackupPending: true };
  const situation = { settings, survey, end: null, queue: { bytes }, rank: 1, task: null };
  const stepAfter = (count) => nextStep(situation, count * settings.partMs).kind;
  expect([stepAfter(intervals - 1), stepAfter(intervals)]).toEqual(["wait", "backUp"]);
});
