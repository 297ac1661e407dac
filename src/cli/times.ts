/** Parsers for the TIME and TIME|REVISION arguments. They throw InvalidArgumentError. */
import { InvalidArgumentError, Option } from "commander";
import { parseDuration, UNIT_MS } from "../lib/parse.ts";
import { formatTime, parseTime } from "../lib/node-time.ts";
import { integerParser } from "./argument-parsers.ts";

/** A state in the past. A time means the last revision in or before its second. */
export type PointInTime = { readonly revision: number } | { readonly at: Date };

const CLOCK = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/;
const WITHOUT_ZONE = /^\d{4}-\d\d-\d\d(?:[T ][\d:.]+)?$/i;
const FORMS = "Use a time such as 14:05, 10m (ten minutes ago) or 2026-05-04T14:05:00+02:00.";

/** The `--at` option of reads. */
export function atOption(): Option {
  return new Option("--at <time>", "read at this time: RFC 3339, 14:05, or 10m for 10 minutes ago")
    .argParser(readTime)
    .conflicts("revision");
}

/** Parses a revision, which is a whole number, or a time. */
export function readPoint(text: string): PointInTime {
  return /^\d+$/.test(text) ? { revision: integerParser(1)(text) } : { at: readTime(text) };
}

/** Parses an RFC 3339 time, a local time of today, or a duration before now. */
export function readTime(text: string): Date {
  const now = Date.now();
  const ago = parseDuration(text);
  const time = parseTime(text) ?? localTime(text, now) ?? (ago === null ? null : now - ago);
  if (time !== null && time >= 0) return new Date(time);
  if (WITHOUT_ZONE.test(text)) throw new InvalidArgumentError(`It has no time zone. ${FORMS}`);
  throw new InvalidArgumentError(/^\d+$/.test(text) ? `A number is ambiguous. ${FORMS}` : FORMS);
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

function localTime(text: string, now: number): number | null {
  const [, hours, minutes, seconds = "0"] = CLOCK.exec(text) ?? [];
  if (hours === undefined) return null;
  const ofDay = 1_000 * (3_600 * Number(hours) + 60 * Number(minutes) + Number(seconds));
  const today = new Date(now);
  const asUtc = Date.UTC(today.getFullYear(), today.getMonth(), today.getDate()) + ofDay;
  const times = instantsOf(asUtc);
  const [time] = times;
  if (time === undefined) {
    throw new InvalidArgumentError("The clocks skipped that time today. Use an earlier one.");
  }
  if (time > now) {
    const yesterday = formatLocalTime(instantsOf(asUtc - UNIT_MS.d)[0] ?? time - UNIT_MS.d);
    throw new InvalidArgumentError(`That is in the future. For yesterday, use ${yesterday}.`);
  }
  if (times.length === 1) return time;
  const choices = times.map(formatLocalTime).join(" or ");
  throw new InvalidArgumentError(`It is ambiguous, as the clocks go back today. Use ${choices}.`);
}

/**
 * Returns the instants at which the local clock shows the UTC fields of `asUtc`. Around a daylight
 * saving change there may be none or two.
 */
function instantsOf(asUtc: number): readonly number[] {
  const offsetAt = (time: number) => new Date(time).getTimezoneOffset() * UNIT_MS.m;
  const offsets = new Set([offsetAt(asUtc - UNIT_MS.d), offsetAt(asUtc + UNIT_MS.d)]);
  const real = [...offsets].filter((offset) => offsetAt(asUtc + offset) === offset);
  return real.map((offset) => asUtc + offset);
}
