/** Runs one drill of `make drills` with real etcd, nginx and HAProxy. */
import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { isProxyMissing } from "../../support/example-proxy.ts";

const MAIN = join(import.meta.dirname, "../../../bench/drills/main.ts");
const lacksGo = spawnSync("go", ["version"]).status !== 0;
const lacksTool = lacksGo || isProxyMissing("nginx") || isProxyMissing("haproxy");

test.skipIf(lacksTool)("a drill reports each client (needs Go, nginx and HAProxy)", async () => {
  const env = { ...process.env, ONLY: "frozen", ROUNDS: "1" };
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN], { env });
  // All clients but Quorate's own lose the requests that they send to the frozen node.
  expect(stdout).toMatch(/^\|Frozen leader\|\d+ \/ [^|]+(\|[1-9]\d* \/ \d+\.\d s){4}\|$/m);
});
