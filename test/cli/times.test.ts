/** The forms of a time on the command line, also when daylight saving begins or ends. */
import { execFileSync } from "node:child_process";
import { afterEach, expect, test, vi } from "vitest";
import { formatLocalTime, readPoint, readTime } from "../../src/cli/arguments/times.ts";
import { restorePoint } from "../../src/server/config/values.ts";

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
  ["10 minutes ago", "12:50:00"],
  ["10m ago", "12:50:00"],
  ["now-10min", "12:50:00"],
  ["an hour ago", "12:00:00"],
  ["1 hour 30 mins ago", "11:30:00"],
  ["now", "13:00:00"],
  ["2pm", "12:00:00"],
  ["2:05 PM", "12:05:00"],
  ["12:05 UTC", "12:05:00"],
  ["14:05:03 CEST", "12:05:03"],
  ["14:05:03 GMT+2", "12:05:03"],
  ["today at 14:05", "12:05:00"],
  ["2026-05-04 14:05", "12:05:00"],
  ["2026-05-04T14:05:03", "12:05:03"],
  ["2026-05-04T13:05+0100", "12:05:00"],
  ["2026-05-04 13:05:03 +0100 CET", "12:05:03"],
  ["2026-05-04 07:05:03-05", "12:05:03"],
  ["2026/05/04 14:05", "12:05:00"],
  ["4.5.2026, 14:05", "12:05:00"],
  ["May  4 14:05:03", "12:05:03"],
  ["Mon May  4 12:05:03 UTC 2026", "12:05:03"],
  ["Mon, 04 May 2026 12:05:03 GMT", "12:05:03"],
  ["Mon 2026-05-04 14:05:03 CEST", "12:05:03"],
  ["20260504T120503Z", "12:05:03"],
  ["backups/quorate-1f-20260504T120503Z.backup.age", "12:05:03"],
  ["@1777896303", "12:05:03"],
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
  ["05/04/2026 14:05", "2026-05-04T14:05:00+02:00 or 2026-04-05T14:05:00+02:00"],
  ["14:05 CST", "CST is not the local time zone"],
  ["monday 14:05", "Use a time"],
  ["13pm", "Use a time"],
  ["14:60", "Use a time"],
  ["10 months ago", "Use a time"],
  ["in 10 minutes", "Use a time"],
  ["2026-05-04 14", "Use a time"],
  ["2026-02-30T10:00:00Z", "Use a time"],
  ["2026-05-04T10:00:00+25:00", "Use a time"],
  ["24:00", "Use a time"],
  ["999999d", "Use a time"],
  ["", "Use a time"],
])("the time argument %j is rejected", (text, message) => {
  inBerlinAt("2026-05-04T13:00:00Z");
  expect(() => readTime(text)).toThrow(message);
});

test.each([
  ["yesterday", "2026-05-02T22:00:00Z"],
  ["yesterday 23:50", "2026-05-03T21:50:00Z"],
  ["2026-01-31", "2026-01-30T23:00:00Z"],
  ["01/31/2026", "2026-01-30T23:00:00Z"],
  ["Dec 27 14:05", "2025-12-27T13:05:00Z"],
  ["2 weeks ago", "2026-04-20T13:00:00Z"],
  ["1.5 weeks ago", "2026-04-24T01:00:00Z"],
  ["0.1w", "2026-05-03T20:12:00Z"],
  ["2026-05-04 14:05:03,168", "2026-05-04T12:05:03.168Z"],
  ["2026-05-04T10:00:00.999Z", "2026-05-04T10:00:00.999Z"],
  ["@1777896303.5", "2026-05-04T12:05:03.500Z"],
])("the time argument %s is parsed as %s", (text, expected) => {
  inBerlinAt("2026-05-04T13:00:00Z");
  expect(readTime(text)).toEqual(new Date(expected));
});

test("a local time that daylight saving skips or repeats is rejected", () => {
  inBerlinAt("2026-10-25T12:00:00Z");
  expect(() => readTime("2:30")).toThrow("2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00");
  expect(readTime("2:30 CET")).toEqual(new Date("2026-10-25T01:30:00Z"));
  expect(readTime("1:30")).toEqual(new Date("2026-10-24T23:30:00Z"));
  inBerlinAt("2026-03-29T12:00:00Z");
  expect(() => readTime("2:30")).toThrow("skipped");
});

test("a plain number is parsed as a revision if the option accepts revisions", () => {
  expect(readPoint("1405")).toEqual({ revision: 1405 });
  expect(() => readPoint("0")).toThrow("whole number");
});

test.each([
  ...["Shanghai", "Seoul", "Jakarta", "Makassar", "Jerusalem", "Kathmandu", "Dubai"].map(
    (city) => `Asia/${city}`,
  ),
  "Europe/Moscow",
  "Europe/Dublin",
  "America/St_Johns",
  "America/Havana",
  "Pacific/Guam",
])("the output of date is understood in %s, in winter and in summer", (zone) => {
  vi.stubEnv("TZ", zone);
  vi.stubEnv("LC_ALL", "C");
  for (const seconds of [1_768_478_400, 1_784_116_800]) {
    const instant = process.platform === "linux" ? `-d@${seconds}` : `-r${seconds}`;
    const text = execFileSync("date", [instant], { encoding: "utf8" });
    expect(readTime(text), text).toEqual(new Date(1_000 * seconds));
  }
});

test("an abbreviation of another zone with the local offset is rejected", () => {
  vi.stubEnv("TZ", "Asia/Shanghai");
  expect(() => readTime("2026-01-15 14:05 PST")).toThrow("PST is not the local time zone");
});

test.each([
  "2026-05-04T12:05:03+0000",
  "2026-05-04 14:05:03 +0200 CEST",
  "Mon May  4 12:05:03 UTC 2026",
  "20260504T120503Z",
  "@1777896303",
])("--restore-to accepts %s", (text) => {
  expect(restorePoint().parse(text)).toEqual({ at: new Date("2026-05-04T12:05:03Z") });
});

test.each([
  "10m",
  "12:05 +0000",
  "yesterday 12:05Z",
  "May 4 12:05 UTC",
  "2026-05-04 14:05",
  "2026-05-04 14:05 CEST",
  "05/04/2026 12:05 UTC",
])("--restore-to rejects %s, which has several meanings", (text) => {
  expect(() => restorePoint().parse(text)).toThrow("with its date and offset");
});
