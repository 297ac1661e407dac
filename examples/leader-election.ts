/**
 * Leader election: of several processes, one at a time does the work. If it fails, another one
 * takes over within seconds. Run it in two terminals, and stop the leader:
 *
 *   npx node examples/leader-election.ts alice
 */
import { setTimeout as sleep } from "node:timers/promises";
import { QuorateClient } from "quorate-client";

const endpoints = (process.env["QUORATE_ENDPOINTS"] ?? "http://127.0.0.1:4001").split(",");
const client = new QuorateClient({ endpoints });
const name = process.argv[2] ?? `process ${process.pid}`;
const election = client.election("examples/leader");

for (;;) {
  const leadership = await election.campaign(name, { ttlMs: 3_000 });
  console.log(`${name} leads`);
  try {
    for (;;) {
      leadership.throwIfLost(); // Unlike `signal`, this notices a pause at once.
      await sleep(100); // One step of work. Protect its writes with `leadership.guard`.
    }
  } catch (error) {
    if (!leadership.signal.aborted) throw error;
  }
  console.log(`${name} does not lead any more`);
}
