/**
 * A lock whose fencing token protects a write. A paused process can resume after its lock has
 * expired. Its write then carries an old token, and is rejected.
 *
 *   npx node examples/fenced-lock.ts 5000
 */
import { setTimeout as sleep } from "node:timers/promises";
import { QuorateClient } from "quorate-client";

const endpoints = (process.env["QUORATE_ENDPOINTS"] ?? "http://127.0.0.1:4001").split(",");
const client = new QuorateClient({ endpoints });
const workMs = Number(process.argv[2] ?? 1_000);

const lock = await client.lock("examples/report", { ttlMs: 3_000, waitMs: Infinity });
console.log(`locked with token ${lock.token}`);
await sleep(workMs); // The long-running work.

// The guard compares the token: the put is applied only if this process still holds the lock.
const { succeeded } = await client.txn({
  compare: [lock.guard],
  success: [{ put: { key: "examples/report", value: `written with token ${lock.token}` } }],
});
console.log(succeeded ? "written" : "not written: another process has the lock");

// To protect another system, such as a database, send `lock.token` with each write. That system
// must remember the highest token that it has seen, and refuse writes with a lower one.
await lock.release();
await client.close();
