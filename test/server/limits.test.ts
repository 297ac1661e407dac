/** What a node can hold, as its memory and its disk allow. */
import { expect, test } from "vitest";
import { largeQuotaLine, quotaBytes } from "../../src/server/limits.ts";

test("a quota that needs more memory than the node has is warned of, with one that fits", () => {
  const usual = quotaBytes({ quotaBytes: null, diskQuotaBytes: null });
  expect(largeQuotaLine({ quotaBytes: null })).toBe(null);
  expect(largeQuotaLine({ quotaBytes: usual })).toBe(null);
  const line = largeQuotaLine({ quotaBytes: 4 * usual });
  expect(line).toContain(`--quota-bytes ${4 * usual} may be too much`);
  expect(line).toContain(`Use ${usual} or less`);
});

test("data takes a quarter of a small disk, unless the operator sets a quota", () => {
  const diskQuotaBytes = 60_000_000;
  expect(quotaBytes({ quotaBytes: null, diskQuotaBytes })).toBe(15_000_000);
  expect(quotaBytes({ quotaBytes: 20_000_000, diskQuotaBytes })).toBe(20_000_000);
});
