/** An application's tests may replace the timers before they import the client. */
import { spawnSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { clusterAndClient } from "./fixtures.ts";

const CLIENT = new URL("../../src/client/index.ts", import.meta.url).href;

test("a call ends while the timers of node:test stand still", async () => {
  const fixture = await clusterAndClient({ size: 1 });
  onTestFinished(() => fixture.end());
  const program = `
    import { mock } from "node:test";
    mock.timers.enable();
    const { QuorateClient } = await import(${JSON.stringify(CLIENT)});
    const client = new QuorateClient({ endpoints: ${JSON.stringify(fixture.client.endpoints)} });
    console.log((await client.put("key", "value")).version);
    process.exit();`;
  const args = ["--input-type=module", "--eval", program];
  const { stdout } = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 60_000 });
  expect(stdout).toBe("1\n");
});
