/** An application that loads and uses the client, and prints which global state has changed. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { changesBetween, globalState } from "./global-state.ts";

/** The `fetch` of Node.js 22 and 24 uses the first, and later versions use the second. */
const DISPATCHERS = [1, 2].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));
const [file, loader, preparation, endpoint] = process.argv.slice(2);

async function fetchResult(): Promise<string> {
  try {
    const response = await fetch(`${endpoint}/livez`, { headers: { connection: "close" } });
    await response.text();
    return `status ${response.status}`;
  } catch (error) {
    return error.cause.message;
  }
}

function setOwnDispatcher(): void {
  const slot = DISPATCHERS[Number.parseInt(process.versions.undici) < 8 ? 0 : 1];
  const value = { dispatch: () => assert.fail("own dispatcher") };
  Object.defineProperty(globalThis, slot, { value, writable: true });
}

/** Waits until the event loop is empty. A handle that prevents this is in the result. */
async function settledState() {
  await Promise.race([once(process, "beforeExit"), sleep(30_000, null, { ref: false })]);
  // Node.js exits unless the loop gets new work.
  await sleep(1);
  return globalState({ hasFetched });
}

const hasFetched = preparation.includes("fetch");
if (preparation.includes("dispatcher")) setOwnDispatcher();
if (hasFetched) await fetchResult();
// The first record loads lazy parts of Node.js.
globalState({ hasFetched });
const before = await settledState();
if (preparation === "nothing") assert(!DISPATCHERS.some((slot) => slot in globalThis));

const { QuorateClient } =
  loader === "import" ? await import(file) : createRequire(import.meta.url)(file);
const afterImport = changesBetween(before, await settledState());

const client = new QuorateClient({ endpoints: [endpoint], headers: { A: "b" }, timeoutMs: 30_000 });
const key = `process-${process.pid}`;
await client.withLock(key, { ttlMs: 60_000 }, () => client.put(key, "value"));
await assert.rejects(client.put(key, "other", { ifVersion: 0 }), { code: "VERSION_MISMATCH" });
(await client.follow(key)).close();
await client.close();
const afterUse = changesBetween(before, await settledState());

console.log(JSON.stringify({ afterImport, afterUse, fetched: await fetchResult() }));
process.exit();
