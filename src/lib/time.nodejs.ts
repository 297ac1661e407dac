/** Reads and writes wall-clock times, which are Unix milliseconds. */

const RFC_3339 =
  /^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d):([0-5]\d|60)(\.\d{1,9})?(?:[Zz]|([-+ ])(\d\d:\d\d))$/;

/**
 * Parses an RFC 3339 time to the millisecond, or returns null. A space may replace the `+` of an
 * offset, because a query string turns one into the other.
 */
export function parseTime(text: string): number | null {
  const [, date, minute, second, fraction = "", sign, offset] = RFC_3339.exec(text) ?? [];
  if (date === undefined) return null;
  const local = `${date}T${minute}:${second === "60" ? "59" : second}`;
  // Date.parse takes February 30 for a day in March.
  const asUtc = Date.parse(`${local}Z`);
  if (Number.isNaN(asUtc) || formatTime(asUtc) !== `${local}Z`) return null;
  const zone = offset === undefined ? "Z" : `${sign === "-" ? "-" : "+"}${offset}`;
  const time = Date.parse(`${local}${fraction}${zone}`);
  return Number.isNaN(time) ? null : time;
}

/** RFC 3339 in UTC, to the second. */
export function formatTime(time: number): string {
  return new Date(time).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Wraps a format that omits fractions of a second, so that a run of times in one calls it once. */
export function oncePerSecond(format: (time: number) => string): (time: number) => string {
  let last = { second: Number.NaN, text: "" };
  return (time) => {
    const second = Math.floor(time / 1_000);
    if (second !== last.second) last = { second, text: format(time) };
    return last.text;
  };
}

/** RFC 3339 in UTC, with milliseconds unless they are zero. */
export function formatExactTime(time: number): string {
  return new Date(time).toISOString().replace(".000Z", "Z");
}
