/** Commands free old versions as fast as they replace them. */
import { expect, test } from "vitest";
import { NO_LEASE } from "../../../src/core/kv/commands/operation.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { apply, put } from "./fixtures.ts";

test("trimmed history does not pile up under long transactions", () => {
  const store = new KvStore();
  apply(store, { type: "quota", bytes: 100_000, isDiskLow: false });
  const success = Array.from({ length: 100 }, (_, at) => ({
    ...put(`k${at}`, "v"),
    lease: NO_LEASE,
  }));
  for (let at = 0; at < 100; at++)
    apply(store, { type: "txn", compares: [], success, failure: [] });
  expect(store.revision).toBe(101);
  expect(store.purge(1e6)).toBeLessThan(500);
});
