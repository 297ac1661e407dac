/**
 * Service discovery: each instance registers its address, and knows those of all others. The key of
 * an instance is attached to a lease, so it disappears if the instance fails.
 *
 *   npx node examples/service-discovery.ts http://10.0.0.7:8080
 */
import { setTimeout as sleep } from "node:timers/promises";
import { QuorateClient, QuorateError } from "quorate-client";

const endpoints = (process.env["QUORATE_ENDPOINTS"] ?? "http://127.0.0.1:4001").split(",");
const client = new QuorateClient({ endpoints });
const address = process.argv[2] ?? "http://127.0.0.1:8080";
const prefix = "examples/services/mail/";

const leaving = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => leaving.abort());

/** Registers this instance until the process receives SIGINT or SIGTERM. */
async function register(): Promise<void> {
  while (!leaving.signal.aborted) {
    try {
      // If this process fails, the lease expires after 5 seconds, which deletes the key.
      const lease = await client.leases.grant(5_000);
      await client.put(prefix + address, address, { lease: lease.id });
      await lease.keepAlive(leaving.signal);
      await lease.revoke(); // Others see at once that this instance is gone.
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      console.log(`the registration was lost: ${error.code}`);
      await sleep(1_000);
    }
  }
}

/** Prints the addresses of all instances whenever they change. */
async function discover(): Promise<void> {
  for await (const instances of await client.followPrefix(prefix)) {
    const addresses = Array.from(instances.values(), ({ value }) => value);
    console.log(`instances: ${addresses.sort().join(" ")}`);
  }
}

await Promise.race([register(), discover()]);
await client.close();
