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
  const { signal } = await election.campaign(name, { ttlMs: 3_000 });
  console.log(`${name} leads`);
  while (!signal.aborted) await sleep(100); // The work that only the leader does.
  console.log(`${name} does not lead any more`);
}
