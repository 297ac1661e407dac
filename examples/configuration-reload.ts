/**
 * Configuration reload: a process applies a new configuration as soon as it is written.
 *
 *   npx node examples/configuration-reload.ts
 *   quorate put examples/configuration '{"logLevel":"debug"}'
 */
import { QuorateClient } from "quorate-client";

const endpoints = (process.env["QUORATE_ENDPOINTS"] ?? "http://127.0.0.1:4001").split(",");
const client = new QuorateClient({ endpoints });
const defaults = { logLevel: "info", workers: 4 };

// Yields the current value, then each new one, even if nodes fail. Null: the key is deleted.
for await (const text of await client.follow("examples/configuration")) {
  try {
    const given = JSON.parse(text ?? "{}") as Partial<typeof defaults>;
    console.log(`configuration: ${JSON.stringify({ ...defaults, ...given })}`);
  } catch (error) {
    // A typo must not crash the process, so it keeps its current configuration.
    console.log(`the new configuration is ignored: ${String(error)}`);
  }
}
