/** Runs two drills of `make drills` with real etcd, nginx and HAProxy. */
import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { canInject } from "../../integration/fault-injector.ts";
import { isProxyMissing } from "../../support/example-proxy.ts";

const MAIN = join(import.meta.dirname, "../../../bench/drills/main.ts");
const lacksGo = spawnSync("go", ["version"]).status !== 0;
const lacksTool = lacksGo || isProxyMissing("nginx") || isProxyMissing("haproxy");

/** Runs one fault. Returns its row, and the failures and the pause of each client. */
async function drill(name: string): Promise<{ failed: number[]; pauses: number[]; row: string }> {
  const env = { ...process.env, ONLY: `^${name}$`, ROUNDS: "1" };
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN], { env });
  const row = stdout.split("\n").find((line) => line.startsWith(`|${name}|`)) ?? stdout;
  const cells = [...row.matchAll(/(\d+) failed, (\d+\.\d) s pause/g)];
  expect(cells, row).toHaveLength(5);
  const [failed = [], pauses = []] = [1, 2].map((at) => cells.map((cell) => Number(cell[at])));
  return { failed, pauses, row };
}

test.skipIf(lacksTool)("a drill reports each client (needs Go, nginx and HAProxy)", async () => {
  const { failed, row } = await drill("Frozen leader");
  const [own, ...others] = failed;
  // The other clients lose the requests that they send to the frozen node. Quorate's retries them.
  expect(others, row).not.toContain(0);
  expect(own, row).toBeLessThan(others[2] as number);
  expect(row).toMatch(/\|[1-9]\d* \/ [1-9]\d*\|$/);
});

test.skipIf(lacksTool || !canInject())("slow disks delay both systems (needs strace)", async () => {
  const { pauses, row } = await drill("All disks slow, 2 s");
  // A slow machine only lengthens a pause. Responses that were on their way shorten it a little.
  expect(Math.min(...pauses), row).toBeGreaterThan(1);
});
