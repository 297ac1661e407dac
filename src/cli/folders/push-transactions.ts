/** Divides the steps of a push into transactions. */
import { type Step, transactionOf } from "../../client/undo.ts";
import { TXN_LENGTH_MAX } from "../../core/kv/commands/operation.ts";
import { JSON_BODY_BYTES_MAX } from "../../http/limits.ts";

/** The size of one of several transactions. Each must arrive within the request timeout. */
const PART_BYTES_MAX = 1024 * 1024;

/** A node accepts a single value even if its base64 exceeds the limit of a body. */
function fitsOneTransaction(steps: readonly Step[]): boolean {
  if (steps.length <= 1) return true;
  if (steps.length > TXN_LENGTH_MAX || bytesOf(steps) > JSON_BODY_BYTES_MAX) return false;
  return JSON.stringify(transactionOf(steps)).length <= JSON_BODY_BYTES_MAX;
}

export function bytesOf(steps: readonly Step[]): number {
  return steps.reduce((sum, { bytes }) => sum + bytes, 0);
}

/**
 * Returns one transaction if the steps fit it. Otherwise deletes come last, so that a renamed file
 * is never missing. Values that shrink come first, so that the quota is fullest after the last put.
 */
export function transactionsOf(steps: readonly Step[]): readonly (readonly Step[])[] {
  if (fitsOneTransaction(steps)) return steps.length === 0 ? [] : [steps];
  const parts: Step[][] = [];
  let partBytes = 0;
  for (const step of steps.toSorted((a, b) => rankOf(a) - rankOf(b))) {
    const part = parts.at(-1);
    partBytes += step.bytes;
    if (part !== undefined && part.length < TXN_LENGTH_MAX && partBytes <= PART_BYTES_MAX) {
      part.push(step);
    } else {
      parts.push([step]);
      partBytes = step.bytes;
    }
  }
  return parts;
}

function rankOf({ action, bytes, currentBytes }: Step): number {
  if (action === "delete") return 2;
  return bytes <= currentBytes ? 0 : 1;
}
