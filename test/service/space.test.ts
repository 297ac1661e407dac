/** The alarm of etcd's API, when there is space again. */
import { expect, test } from "vitest";
import type { Quota } from "../../src/kv/command.ts";
import type { Millis } from "../../src/lib/clock.ts";
import { SpaceAlarm } from "../../src/cluster/space.ts";

/** An alarm after a write was refused, and then everything was deleted. */
function afterShortage(quota: Quota) {
  const usage = { usedBytes: quota.bytes, quota };
  const clock = { ms: 0, now: () => clock.ms as Millis };
  const alarm = new SpaceAlarm(usage, clock);
  alarm.rearm();
  usage.usedBytes = 0;
  return { alarm, clock };
}

const usual = { bytes: 1_000, isDiskLow: false };

test("it ends at once", () => {
  expect(afterShortage(usual).alarm.isOn).toBe(false);
});

test("where history is kept, it stays until it is disarmed, or for a minute", () => {
  const keeping = { ...usual, keepsHistory: true } as const;
  const [first, second] = [afterShortage(keeping), afterShortage(keeping)];
  expect([first.alarm.isOn, second.alarm.isOn]).toEqual([true, true]);
  first.alarm.disarm();
  second.clock.ms = 60_000;
  expect([first.alarm.isOn, second.alarm.isOn]).toEqual([false, false]);
});
