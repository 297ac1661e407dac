/** Formats numbers, times and messages. */
const plain = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const time = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

export const NONE = "–";

export function count(value) {
  return value === null || value === undefined ? NONE : plain.format(value);
}

export function millis(value) {
  if (value === null || value === undefined) return NONE;
  if (value >= 999.5) return `${short.format(value / 1_000)} s`;
  return value < 10 ? `${short.format(value)} ms` : `${plain.format(value)} ms`;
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

export function timeOfDay(at) {
  return time.format(new Date(at));
}

/** Formats a count with its noun, such as `1 key` or `1,200 keys`. */
export function plural(value, noun) {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** Turns a message of the API, which is in lower case, into a sentence. */
export function toSentence(text) {
  // Do not capitalize a member name such as `n1`.
  const capitalized = text.replace(/^[a-z](?=[a-z]*[ ,:])/, (first) => first.toUpperCase());
  return /[.?…]$/.test(text) ? capitalized : `${capitalized}.`;
}
