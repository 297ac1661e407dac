/** Human-readable formatting of counts, sizes and durations. */
const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1_000],
] as const;

/** Formats a duration in its largest unit, rounded down: `3 d`. */
export function formatDuration(ms: number): string {
  const [unit, size] = UNITS.find(([, each]) => ms >= each) ?? ["ms", 1];
  return `${Math.floor(ms / size)} ${unit}`;
}

/** A remaining time, rounded up to whole seconds: `1h2m3s`. */
export function formatTimeLeft(ms: number): string {
  let rest = Math.ceil(ms / 1_000) * 1_000;
  let text = "";
  for (const [unit, size] of UNITS) {
    if (rest >= size) text += `${Math.floor(rest / size)}${unit.charAt(0)}`;
    rest %= size;
  }
  return text || "0s";
}

/** Formats a count with a singular or plural noun: `1 key`, `2 keys`. */
export function pluralize(count: number, one: string, several = `${one}s`): string {
  return `${count} ${count === 1 ? one : several}`;
}

export function formatSize(bytes: number): string {
  if (bytes < 1e3) return `${bytes} B`;
  if (bytes < 1e5) return `${Math.ceil(bytes / 1e3)} kB`;
  return `${(bytes / 1e6).toFixed(bytes < 1e7 ? 1 : 0)} MB`;
}
