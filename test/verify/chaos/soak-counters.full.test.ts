/** A short form of the soak's run across 2^32. */
import { expect, test } from "vitest";
import { crossBoundary } from "./soak/counters.ts";

test("a cluster crosses 2^32 under faults and clock jumps", { timeout: 600_000 }, async () => {
  const options = { backups: 100, seconds: 20, seed: "age", log: () => {} };
  await expect(crossBoundary(2 ** 32, options)).resolves.toBeUndefined();
});
