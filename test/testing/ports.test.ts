/** The ports of test clusters. */
import { once } from "node:events";
import { createServer } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { claimPorts } from "../../src/testing/ports.ts";

/** Every search starts at the same block, as it can by chance. */
async function claimFromOneStart(count: number) {
  const random = vi.spyOn(Math, "random").mockReturnValue(0.999_99);
  const claims = Array.from({ length: count }, () => claimPorts());
  random.mockRestore();
  const all = await Promise.all(claims);
  onTestFinished(() => all.forEach(({ claim }) => claim.close()));
  return all;
}

test("claimed ports are distinct while no node listens, and are not ephemeral", async () => {
  const all = [...(await claimFromOneStart(10)), ...(await claimFromOneStart(10))];
  const ports = all.flatMap(({ client, peer, metrics }) => [client, peer, metrics]);
  expect(new Set(ports).size).toBe(60);
  expect(Math.max(...ports)).toBeLessThan(32_768);
});

test("a port on which another program listens is skipped", async () => {
  const [first] = await claimFromOneStart(1);
  const other = createServer().listen(first.peer, "127.0.0.1");
  onTestFinished(() => void other.close());
  await once(other, "listening");
  first.claim.close();
  const [second] = await claimFromOneStart(1);
  expect(second.peer).not.toBe(first.peer);
});
