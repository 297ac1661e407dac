/** Minimizes a failing history by removing operations while it still fails. */
import type { AnyOperation } from "./history.ts";

/** The limit on calls of `fails`, each of which can cost a full check. */
const CHECKS_MAX = 2_000;

/**
 * Returns the operations that the failure needs, in order. Removing a write that was read causes a
 * different failure, so `fails` must test for the original kind.
 */
export function shrink(
  operations: readonly AnyOperation[],
  fails: (operations: readonly AnyOperation[]) => boolean,
): readonly AnyOperation[] {
  let kept = operations;
  let checks = 0;
  for (let size = Math.ceil(kept.length / 2); size >= 1; size = Math.floor(size / 2)) {
    for (let from = 0; from < kept.length && checks < CHECKS_MAX; ) {
      const without = [...kept.slice(0, from), ...kept.slice(from + size)];
      checks++;
      if (without.length > 0 && fails(without)) kept = without;
      else from += size;
    }
  }
  return kept;
}
