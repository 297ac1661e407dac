/** Times as the commands read and print them. The parsers throw InvalidArgumentError. */
import { spawnSync } from "node:child_process";
import { InvalidArgumentError } from "commander";
import { parseDuration, UNIT_MS } from "../../lib/parse.ts";
import { formatTime, parseTime } from "../../lib/time.nodejs.ts";
import { parseAbsoluteTime, splitTime, type TimeParts } from "../../lib/time-parts.nodejs.ts";
import { integerParser } from "./argument-parsers.ts";

/** A state in the past. */
export type PointInTime = { readonly revision: number } | { readonly at: Date };

const FORMS = "Use a time such as 14:05, '2026-05-04 14:05', '10 minutes ago' or 10m.";
const WEEKS = /(\d+(?:\.\d+)?) ?w(?:eeks?)?\b/;
const UNIT_NAMES = / ?(?:(s)ec(?:ond)?|(m)in(?:ute)?|(h)(?:ou)?r|(d)ay)s?\b/g;
/** Each of these locales knows the abbreviations of its own region's time zones. */
const ZONE_LOCALES = ["en-US", "en-GB", "en-IN", "en-AU", "en-NZ", "en-ZA", "ja-JP"];

/** Parses a revision, which is a whole number, or a time. */
export function readPoint(text: string): PointInTime {
  return /^\d+$/.test(text) ? { revision: integerParser(1)(text) } : { at: readTime(text) };
}

/** Parses a date, a time of day or both, a duration before now, or `@` and Unix seconds. */
export function readTime(given: string): Date {
  const text = given.trim().toLowerCase();
  if (/^\d+$/.test(text)) {
    const choices = `--revision ${text} for a revision, or @${text} for Unix seconds`;
    throw new InvalidArgumentError(`A number is ambiguous. Use ${choices}.`);
  }
  const now = Date.now();
  const time = parseAbsoluteTime(given) ?? relativeTime(text, now) ?? calendarTime(text, now);
  if (time !== null && time >= 0) return new Date(time);
  throw new InvalidArgumentError(FORMS);
}

/** RFC 3339 in the local time zone, to the second. `readTime` accepts it. */
export function formatLocalTime(time: Date | number): string {
  const date = new Date(time);
  const minutes = -date.getTimezoneOffset();
  if (minutes === 0) return formatTime(date.getTime());
  const zone = formatTime(Math.abs(minutes) * UNIT_MS.m).slice(11, 16);
  const local = formatTime(date.getTime() + minutes * UNIT_MS.m).slice(0, -1);
  return `${local}${minutes < 0 ? "-" : "+"}${zone}`;
}

/** Converts the UTC times in a message to the local zone, in which commands print all others. */
export function withLocalTimes(message: string): string {
  const utc = /(?<=^|[ (])(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?Z(?=$|[ ,:;)])/g;
  return message.replace(utc, (whole, seconds: string, fraction: string | undefined) => {
    const time = parseTime(`${seconds}Z`);
    if (time === null) return whole;
    const local = formatLocalTime(time);
    return `${local.slice(0, seconds.length)}${fraction ?? ""}${local.slice(seconds.length)}`;
  });
}

function relativeTime(text: string, now: number): number | null {
  if (text === "now") return now;
  const duration = text
    .replace(/^(now ?)?- ?| ago$/g, "")
    .replace(/^an? /, "1 ")
    .replace(WEEKS, (_, weeks: string) => `${(7 * Number(weeks)).toFixed(9)}d`)
    .replace(UNIT_NAMES, "$1$2$3$4");
  const ago = parseDuration(duration);
  return ago === null ? null : now - ago;
}

function calendarTime(text: string, now: number): number | null {
  const parts = splitTime(text);
  if (parts === null) return null;
  const today = new Date(now + (parts.offsetMs ?? -offsetAt(now)));
  const days = parts.datesOn(today);
  const times = days.flatMap((day) => instantsOf(day + parts.ofDayMs, parts));
  const [time] = times;
  if (days.length === 0) return null;
  if (time === undefined) {
    throw new InvalidArgumentError(
      parts.zoneName === null
        ? "The clocks skipped that time. Use an earlier one."
        : `${parts.zoneName.toUpperCase()} is not the local time zone. Use an offset: +01:00.`,
    );
  }
  if (time > now && !parts.hasDate) {
    const yesterday = formatLocalTime(calendarTime(`yesterday ${text}`, now) ?? time - UNIT_MS.d);
    throw new InvalidArgumentError(`That is in the future. For yesterday, use ${yesterday}.`);
  }
  if (times.length === 1) return time;
  const reason = days.length > 1 ? "day and month can be swapped" : "the clocks went back then";
  const choices = times.map(formatLocalTime).join(" or ");
  throw new InvalidArgumentError(`It is ambiguous, as ${reason}. Use ${choices}.`);
}

/**
 * Returns the instants at which a clock in the given zone shows the UTC fields of `asUtc`. Around a
 * daylight saving change, the local zone may have none or two.
 */
function instantsOf(asUtc: number, { offsetMs, zoneName }: TimeParts): readonly number[] {
  if (offsetMs !== null) return [asUtc - offsetMs];
  const offsets = new Set([offsetAt(asUtc - UNIT_MS.d), offsetAt(asUtc + UNIT_MS.d)]);
  const real = [...offsets].filter((offset) => offsetAt(asUtc + offset) === offset);
  const times = real.map((offset) => asUtc + offset);
  // Abbreviations such as CST stand for several zones, so only the local one is accepted.
  return zoneName === null ? times : times.filter((time) => isLocalZone(zoneName, time));
}

/** UTC minus local time. */
function offsetAt(time: number): number {
  return new Date(time).getTimezoneOffset() * UNIT_MS.m;
}

function isLocalZone(name: string, time: number): boolean {
  const isInLocale = ZONE_LOCALES.some((locale) => {
    const text = new Date(time).toLocaleTimeString(locale, { timeZoneName: "short" });
    return text.toLowerCase().endsWith(` ${name}`);
  });
  return isInLocale || systemZoneAt(time) === name;
}

/** Asks `date`, because Node.js lacks many of the abbreviations that it prints, such as MSK. */
function systemZoneAt(time: number): string | null {
  const seconds = String(Math.floor(time / 1_000));
  const instant = process.platform === "linux" ? ["-d", `@${seconds}`] : ["-r", seconds];
  const { status, stdout } = spawnSync("date", [...instant, "+%Z"], { encoding: "utf8" });
  return status === 0 ? stdout.trim().toLowerCase() : null;
}

export function readRestorePoint(text: string): PointInTime | "latest" {
  return text === "latest" ? text : readPoint(text);
}
