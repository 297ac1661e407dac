/** The default request timeout scales with the election timeout. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Site } from "./site.ts";

test.each([
  { electionMs: 300, timeoutMs: 5_000 },
  { electionMs: 1_000, timeoutMs: 5_000 },
  { electionMs: 10_000, timeoutMs: 50_000 },
  { electionMs: 100_000, timeoutMs: 60_000 },
])("the default timeout is $timeoutMs ms with an election timeout of $electionMs", async (row) => {
  const { site, lab, node } = await Site.singleNode({
    lab: { limits: { electionMs: row.electionMs } },
  });
  onTestFinished(async () => {
    await site.close();
    await lab.close();
  });
  const write = vi.spyOn(node.service, "write");
  const sentAt = performance.now();
  await site.send("/v1/kv/k", { method: "PUT", body: { value: "v" } });
  const startedAt = (write.mock.calls[0]?.[1].deadline ?? 0) - row.timeoutMs;
  expect(startedAt).toBeGreaterThanOrEqual(sentAt);
  expect(startedAt).toBeLessThanOrEqual(performance.now());
});
