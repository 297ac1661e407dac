/** The quota check before an undo. */
import { expect, test } from "vitest";
import { quotaProblem } from "../../src/client/undo/undo-quotas.ts";

test("the cluster's quota is checked if the quotas of only some targets can be read", async () => {
  const cluster = { free_bytes: 10, counts_history: false, key_bytes: 0, lease_bytes: 0 };
  const send = async (_, path) => {
    if (path.endsWith(btoa("abc"))) return { cluster, quotas: [] };
    throw Object.assign(new Error("permission denied"), { status: 403 });
  };
  const step = { key: "abc", action: "create", bytes: 30, currentBytes: 0, addedTtls: 0 };
  const problem = await quotaProblem(send, [{ key: "abc" }, { key: "def" }], [step]);
  expect(problem).toBe("the result would exceed the cluster's quota by 20 bytes");
});
