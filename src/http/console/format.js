/** Formats numbers, times and messages. */
const plain = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const time = new Intl.DateTimeFormat("en-GB", { timeStyle: "long" });
const day = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });
const date = new Intl.DateTimeFormat("en", { dateStyle: "medium" });

export const NONE = "–";

export function count(value) {
  return value === null || value === undefined ? NONE : plain.format(value);
}

export function millis(value) {
  if (value === null || value === undefined) return NONE;
  if (value >= 999.5) return `${short.format(value / 1_000)} s`;
  return value < 10 ? `${short.format(value)} ms` : `${plain.format(value)} ms`;
}

/** Rounds down, so that only a full quota is 100%. */
export function percent(share) {
  return share > 0 && share < 0.01 ? "<1%" : `${plain.format(Math.floor(100 * share + 1e-9))}%`;
}

const SIZES = ["B", "kB", "MB", "GB", "TB"];

export function bytes(value) {
  if (value === null || value === undefined) return NONE;
  const step = value < 1 ? 0 : Math.min(4, Math.floor(Math.log10(value) / 3));
  const scaled = value / 1_000 ** step;
  return `${(scaled < 10 && step > 0 ? short : plain).format(scaled)} ${SIZES[step]}`;
}

const UNITS = [
  ["d", 86_400],
  ["h", 3_600],
  ["min", 60],
  ["s", 1],
];

/** Formats a duration with its two largest units, such as `3 d 4 h`. */
export function duration(ms) {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  const first = UNITS.findIndex(([, size]) => seconds >= size);
  if (first === -1) return "0 s";
  const [unit, size] = UNITS[first];
  const [nextUnit, nextSize] = UNITS[first + 1] ?? [];
  const rest = nextSize === undefined ? 0 : Math.floor((seconds % size) / nextSize);
  return `${Math.floor(seconds / size)} ${unit}${rest > 0 ? ` ${rest} ${nextUnit}` : ""}`;
}

/** Such as `14:05:03 CET`, with a space at which no line breaks. */
export function timeOfDay(at) {
  return time.format(new Date(at)).replace(" ", "\u00a0");
}

/** Formats a local time, with as much of its date as differs from today's. */
export function dateTime(at) {
  const [then, now] = [new Date(at), new Date()];
  if (then.toDateString() === now.toDateString()) return timeOfDay(at);
  return `${(then.getFullYear() === now.getFullYear() ? day : date).format(then)} ${timeOfDay(at)}`;
}

/** Formats a time as the value of a `datetime-local` input, which omits zero seconds. */
export function localInput(at) {
  const then = new Date(at);
  const shifted = new Date(then - then.getTimezoneOffset() * 60_000);
  return shifted.toISOString().slice(0, 19).replace(/:00$/, "");
}

/** Parses such a value. Throws if a change of the clocks skips or repeats that time. */
export function parseLocalInput(text) {
  const at = new Date(text);
  if (Number.isNaN(at.getTime())) throw new Error("Enter a date and a time.");
  const isSame = (minutes) => localInput(+at + minutes * 60_000).startsWith(text.slice(0, 16));
  if (isSame(0) && ![30, 60, 120].some(isSame)) return at;
  throw new Error("The clocks changed then, so this time is ambiguous. Use the slider instead.");
}

/** Formats a count with its noun, such as `1 key` or `1,200 keys`. */
export function plural(value, noun) {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** The words that are capitalized. A message can also begin with the name of a user or member. */
const OPENING_WORDS = new Set(
  `a all an another authentication every first it its no not only requests the there this too use
  waiting writes you`.split(/\s+/),
);

/** Turns a message of the API, which is in lower case, into a sentence. */
export function toSentence(text) {
  const [word] = text.split(/[ ,:]/, 1);
  const capitalized = OPENING_WORDS.has(word) ? text[0].toUpperCase() + text.slice(1) : text;
  return /[.?…]$/.test(text) ? capitalized : `${capitalized}.`;
}
