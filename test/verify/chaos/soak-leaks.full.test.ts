/** A short form of the soak's search for leaks. */
import { expect, test } from "vitest";
import { findLeaks } from "./soak/leaks.ts";

test("connections leave nothing behind on a node", { timeout: 600_000 }, async () => {
  await expect(findLeaks("connections", { count: 1_000, log: () => {} })).resolves.toBeUndefined();
});
