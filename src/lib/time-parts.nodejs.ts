/** Splits a date and time, as people and common programs write them, into its parts. */
import { parseTime } from "./time.nodejs.ts";
import { UNIT_MS } from "./parse.ts";

export interface TimeParts {
  readonly hasDate: boolean;
  readonly hasYear: boolean;
  /**
   * The days that the date can mean, each as its midnight in UTC. The UTC fields of `today` supply
   * what the text omits.
   */
  datesOn(today: Date): readonly number[];
  readonly ofDayMs: number;
  /** The zone's offset from UTC, or null for local time. */
  readonly offsetMs: number | null;
  /** An abbreviation such as `cet`. */
  readonly zoneName: string | null;
}

const MONTHS = "jan feb mar apr may jun jul aug sep oct nov dec".split(" ");
const MONTH = `(${MONTHS.join("|")})[a-z]*`;
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? /;
const COMPACT = /^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)/;
const TIME_OF_DAY = /(\d\d?)(?=:| ?[ap]m)(?::(\d\d)(?::(\d\d)(?:[.,](\d+))?)?)?(?: ?([ap])m)?/;
/** An offset, the name of a zone, both or neither. */
const ZONE =
  /(?: ?(?:utc|gmt)?([-+])(\d\d?)(?::?(\d\d))?)?(?: ?(z|[a-z]{2,4}t|utc|msk|wib|wita)\b)?/;
const CLOCK = new RegExp(`(?:^|,? (?:at )?|(?<=\\d)t)${TIME_OF_DAY.source}${ZONE.source}`);
const UNIX_SECONDS = /^@(\d{1,11}(?:\.\d{1,9})?)$/;
/** The end of a scheduled backup's name. */
const BACKUP_NAME = /^.*-(\d{8}T\d{6}Z)\.backup(?:\.age)?$/;

/** Returns null unless the text means the same instant on every day, and in every time zone. */
export function parseAbsoluteTime(given: string): number | null {
  const text = given.trim().replace(BACKUP_NAME, "$1").toLowerCase();
  const seconds = UNIX_SECONDS.exec(text)?.[1];
  if (seconds !== undefined) return Math.round(1_000 * Number(seconds));
  const parts = splitTime(text);
  if (parts === null || parts.offsetMs === null || !parts.hasYear) return parseTime(text);
  const [day, ...others] = parts.datesOn(new Date(0));
  return day === undefined || others.length > 0 ? null : day + parts.ofDayMs - parts.offsetMs;
}

/** `given` is in lower case. Returns null if its time of day or offset is invalid. */
export function splitTime(given: string): TimeParts | null {
  const text = given
    .replace(/\s+/g, " ")
    .replace(WEEKDAY, "")
    .replace(COMPACT, "$1-$2-$3 $4:$5:$6");
  const [clock = "", hours = "0", minutes = "0", seconds = "0", fraction = "", half, ...zone] =
    CLOCK.exec(text) ?? [];
  const [sign, zoneHours = "0", zoneMinutes = "0", name = null] = zone;
  const date = text.replace(clock, "").trim();
  const isValid = [minutes, seconds, zoneMinutes].every((part) => Number(part) < 60);
  if (!isValid || Math.max(Number(hours) + (half ? 11 : 0), Number(zoneHours)) > 23) return null;
  if (text === "" || (date === "" && WEEKDAY.test(given))) return null;
  const hour = half === undefined ? Number(hours) : (Number(hours) % 12) + (half === "p" ? 12 : 0);
  const ms = Number(fraction.padEnd(3, "0").slice(0, 3));
  const hasOffset = sign !== undefined || ["z", "utc", "gmt"].includes(name ?? "");
  const offsetMs = Date.UTC(1970, 0, 1, Number(zoneHours), Number(zoneMinutes));
  return {
    hasDate: date !== "",
    hasYear: /\d{4}/.test(date),
    datesOn: (today) => datesOf(date, today),
    ofDayMs: Date.UTC(1970, 0, 1, hour, Number(minutes), Number(seconds), ms),
    offsetMs: hasOffset ? (sign === "-" ? -offsetMs : offsetMs) : null,
    zoneName: hasOffset ? null : name,
  };
}

function datesOf(text: string, today: Date): readonly number[] {
  const midnight = Math.floor(today.getTime() / UNIT_MS.d) * UNIT_MS.d;
  if (text === "" || text === "today") return [midnight];
  if (text === "yesterday") return [midnight - UNIT_MS.d];
  const iso = /^(\d{4})[-/](\d\d?)[-/](\d\d?)$/.exec(text);
  if (iso !== null) return dayOf(iso[1], iso[2], iso[3]);
  const [, first, separator, second, year] = /^(\d\d?)([-/.])(\d\d?)\2(\d{4})$/.exec(text) ?? [];
  if (year !== undefined) {
    const monthFirst = separator === "." ? [] : dayOf(year, first, second);
    return [...new Set([...monthFirst, ...dayOf(year, second, first)])];
  }
  const dayFirst = text.replace(new RegExp(`^${MONTH} (\\d\\d?)\\b`), "$2 $1");
  const named = new RegExp(`^(\\d\\d?) ${MONTH}(?:,? (\\d{4}))?$`).exec(dayFirst);
  if (named === null) return [];
  const inYear = (each: number | string) =>
    dayOf(each, MONTHS.indexOf(named[2] ?? "") + 1, named[1]);
  if (named[3] !== undefined) return inYear(named[3]);
  // Without a year, as in system logs, it is the last such day.
  const past = inYear(today.getUTCFullYear()).filter((day) => day <= midnight);
  return past.length > 0 ? past : inYear(today.getUTCFullYear() - 1);
}

/** Returns the day of a year, month and day, or nothing if there is no such day. */
function dayOf(...fields: readonly (number | string | undefined)[]): readonly number[] {
  const day = parseTime(
    `${fields.map((each) => String(each).padStart(2, "0")).join("-")}T00:00:00Z`,
  );
  return day === null ? [] : [day];
}
