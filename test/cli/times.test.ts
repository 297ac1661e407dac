/** The forms of a time on the command line, also when daylight saving begins or ends. */
import { afterEach, expect, test, vi } from "vitest";
import { formatLocalTime, readPoint, readTime } from "../../src/cli/times.ts";

function inBerlinAt(now: string): void {
  vi.stubEnv("TZ", "Europe/Berlin");
  vi.useFakeTimers({ now: new Date(now), toFake: ["Date"] });
}

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

test.each([
  ["14:05", "12:05:00"],
  ["9:05:30", "07:05:30"],
  ["10m", "12:50:00"],
  ["1h30m", "11:30:00"],
  ["2026-05-04T10:00:00.999Z", "10:00:00"],
  ["2026-05-04 10:00:00-01:30", "11:30:00"],
  ["2026-05-04t10:59:60z", "10:59:59"],
])("the time argument %s is parsed as %s UTC", (text, expected) => {
  inBerlinAt("2026-05-04T13:00:00Z");
  expect(readTime(text)).toEqual(new Date(`2026-05-04T${expected}Z`));
  expect(readTime(formatLocalTime(readTime(text)))).toEqual(readTime(text));
});

test.each([
  ["23:50", "in the future. For yesterday, use 2026-05-03T23:50:00+02:00"],
  ["10", "A number is ambiguous"],
  ["2026-05-04T10:00:00", "no time zone"],
  ["2026-05-04", "no time zone"],
  ["2026-02-30T10:00:00Z", "Use a time"],
  ["2026-05-04T10:00:00+25:00", "Use a time"],
  ["24:00", "Use a time"],
  ["999999d", "Use a time"],
  ["", "Use a time"],
])("the time argument %j is rejected", (text, message) => {
  inBerlinAt("2026-05-04T13:00:00Z");
  expect(() => readTime(text)).toThrow(message);
});

test("a local time that daylight saving skips or repeats is rejected", () => {
  inBerlinAt("2026-10-25T12:00:00Z");
  expect(() => readTime("2:30")).toThrow("2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00");
  expect(readTime("1:30")).toEqual(new Date("2026-10-24T23:30:00Z"));
  inBerlinAt("2026-03-29T12:00:00Z");
  expect(() => readTime("2:30")).toThrow("skipped");
});

test("a plain number is parsed as a revision if the option accepts revisions", () => {
  expect(readPoint("1405")).toEqual({ revision: 1405 });
  expect(() => readPoint("0")).toThrow("whole number");
});
