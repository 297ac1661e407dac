/** Divides the steps of a push or a copy into transactions. */
import { batchesOf, fitsOneTransaction, type Step } from "../../client/undo.ts";
import { TXN_LENGTH_MAX } from "../../core/kv/commands/operation.ts";

/**
 * Returns one transaction if the steps fit it. Otherwise deletes come last, so that a renamed file
 * is never missing. Values that shrink come first, so that the quota is fullest after the last put.
 * `removals` has the delete of the source of each moved key, which stays in the put's transaction.
 */
export function transactionsOf(
  steps: readonly Step[],
  removals: ReadonlyMap<Step, Step> = new Map(),
): readonly (readonly Step[])[] {
  const writes = steps.filter(({ action }) => action !== "skip");
  const withRemovals = (batch: readonly Step[]): Step[] =>
    batch.flatMap((step) => [step, removals.get(step) ?? []].flat());
  const all = withRemovals(writes);
  if (fitsOneTransaction(all)) return all.length === 0 ? [] : [all];
  const keysMax = removals.size === 0 ? TXN_LENGTH_MAX : TXN_LENGTH_MAX / 2;
  return batchesOf(
    writes.toSorted((a, b) => rankOf(a) - rankOf(b)),
    keysMax,
  ).map(withRemovals);
}

function rankOf({ action, bytes, currentBytes }: Step): number {
  if (action === "delete") return 2;
  return bytes <= currentBytes ? 0 : 1;
}
