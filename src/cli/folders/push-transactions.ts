/** Divides the steps of a push into transactions. */
import { batchesOf, fitsOneTransaction, type Step } from "../../client/undo.ts";

/**
 * Returns one transaction if the steps fit it. Otherwise deletes come last, so that a renamed file
 * is never missing. Values that shrink come first, so that the quota is fullest after the last put.
 */
export function transactionsOf(steps: readonly Step[]): readonly (readonly Step[])[] {
  if (fitsOneTransaction(steps)) return steps.length === 0 ? [] : [steps];
  return batchesOf(steps.toSorted((a, b) => rankOf(a) - rankOf(b)));
}

function rankOf({ action, bytes, currentBytes }: Step): number {
  if (action === "delete") return 2;
  return bytes <= currentBytes ? 0 : 1;
}
