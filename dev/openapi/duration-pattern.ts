/** JSON Schema has no range for durations, so a pattern expresses it. */
import { UNIT_MS } from "../../src/lib/parse.ts";

export interface DurationBounds {
  /** 0 or 1. */
  readonly minMs: number;
  readonly maxMs: number;
}

const FRACTION = String.raw`\.[0-9]{1,9}`;

/**
 * Matches durations within the bounds that have one unit, such as `2.5s`. The server also accepts
 * sums, such as `1m30s`, whose range no pattern can check.
 */
export function durationPattern({ minMs, maxMs }: DurationBounds): string {
  const forms = Object.entries(UNIT_MS).flatMap(([unit, ms]) => {
    const most = Math.floor(maxMs / ms);
    if (most === 0) return [];
    const counts = [String(most)];
    if (most > 1) counts.push(`(${positiveBelow(most)})(${FRACTION})?`);
    if (minMs === 0) counts.push(`0(${FRACTION})?`);
    else if (ms > 1) counts.push(String.raw`0\.[0-9]{0,2}[1-9][0-9]{0,6}`);
    return [`(${counts.join("|")})${unit}`];
  });
  return `^(${forms.join("|")})$`;
}

/** Matches the numbers from 1 to `limit - 1`: shorter ones, and those with a smaller digit. */
function positiveBelow(limit: number): string {
  const digits = String(limit);
  const forms = digits.length > 1 ? [`[1-9][0-9]{0,${digits.length - 2}}`] : [];
  for (let at = 0; at < digits.length; at++) {
    const [least, most] = [at === 0 ? 1 : 0, Number(digits[at]) - 1];
    if (most < least) continue;
    forms.push(`${digits.slice(0, at)}[${least}-${most}][0-9]{${digits.length - at - 1}}`);
  }
  return forms.join("|");
}
