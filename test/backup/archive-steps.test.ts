/** When a member repeats a full backup that another one has begun, and when it may append. */
import { describe, expect, test } from "vitest";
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

describe.each([
  ["a running member whose part is due", false],
  ["a stopping member", true],
])("%s", (_, isStopping) => {
  const end = { generation: 1, index: 5, offset: 0 };
  const base = { index: 5, bytes: 100, label: end };

  function stepWith({ hasOtherRecipients, task = null, neededMs = 0 }) {
    const situation = {
      settings,
      survey: { base, damage: null, isBackupPending: false, hasOtherRecipients },
      end,
      hasGap: false,
      queue: { ageMs: 2.5 * settings.partMs, bytes: 10, lastIndex: 6, encodedBytes: 10 },
      appendingMs: null,
      rank: 1,
      voters: 3,
      backupAgeMs: 0,
      task,
      isStopping,
    };
    return nextStep(situation, neededMs);
  }

  test("appends to a backup for its own recipients", () => {
    expect(stepWith({ hasOtherRecipients: false })).toEqual({ kind: "append", after: end });
  });

  test("appends nothing to a backup for other recipients", () => {
    expect(stepWith({ hasOtherRecipients: true })).toEqual({ kind: "wait" });
    expect(stepWith({ hasOtherRecipients: true, task: "prune" })).toEqual({ kind: "wait" });
  });

  test("replaces a backup for other recipients, and appends once it has begun", () => {
    const step = stepWith({ hasOtherRecipients: true, neededMs: settings.backupMs });
    expect(step).toEqual({ kind: "backUp", need: "recipients" });
    const next = stepWith({ hasOtherRecipients: true, task: "backUp" });
    expect(next).toEqual({ kind: "append", after: end });
  });
});
