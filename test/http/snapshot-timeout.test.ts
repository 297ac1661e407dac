/** Snapshots have a longer default timeout, because a large state takes long to save. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Site } from "./site.ts";

test("a snapshot has a default timeout of one minute, which the request can override", async () => {
  const { site, lab, node } = await Site.singleNode();
  onTestFinished(async () => {
    await site.close();
    await lab.close();
  });
  const save = vi.spyOn(node.service.backups, "save").mockResolvedValue({ index: 1, bytes: 1 });
  const allowedMs = async (headers: Record<string, string>) => {
    const before = performance.now();
    const { status } = await site.send("/v1/admin/snapshot", { method: "POST", headers });
    expect(status).toBe(200);
    return save.mock.lastCall[0].deadline - before;
  };
  expect(await allowedMs({})).toBeGreaterThanOrEqual(60_000);
  expect(await allowedMs({ "quorate-timeout-ms": "100" })).toBeLessThan(60_000);
});
