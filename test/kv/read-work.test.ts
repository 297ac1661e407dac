/** The work of a transaction is bounded by its read budget. */
import { expect, test } from "vitest";
import { FIXED } from "../../src/kv/rules.ts";
import { workOf } from "../work-done.ts";
import { apply, compact } from "./fixtures.ts";
import { DELETE_ALL, filled, readsOfAll } from "./large-stores.ts";

const READS = 127;

test.each([false, true])("deleted keys cost nothing, compacted: %s, while all is kept", (is) => {
  const store = filled(5_000);
  const view = store.freeze(); // As long as it is open, nothing is purged.
  apply(store, DELETE_ALL);
  apply(store, readsOfAll(0));
  if (is) apply(store, compact(store.revision));
  const counts = readsOfAll(READS, { countOnly: true });
  const work = workOf(() => expect(apply(store, counts).ok).toBe(true));
  // A pass over the deleted keys for each count would be at least five times as much.
  expect(work).toBeLessThan(READS * 1_000);
  view.release();
});

test("a transaction that reads too much is refused when its budget is used up", () => {
  const store = filled(FIXED.txnKeysMax / 2);
  const allowed = workOf(() => expect(apply(store, readsOfAll(1)).ok).toBe(true));
  const refused = workOf(() => expect(apply(store, readsOfAll(READS)).ok).toBe(false));
  expect(refused).toBeLessThan(4 * allowed);
});
