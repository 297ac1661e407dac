/** What happens to locks when a client is closed, and the shutdown that docs/CLIENT.md shows. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  expect,
  onTestFinished,
  test,
  vi,
} from "vitest";
import { until } from "../support/until.ts";
import { ExampleProcess } from "./example-process.ts";
import { behindProxy, clientOf, clusterAndClient, failureOf } from "./fixtures.ts";

/** No lock expires while a test runs. */
const LASTING = { ttlMs: 3_600_000 };

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
beforeAll(async () => {
  fixture = await clusterAndClient({ size: 1 });
});
afterAll(() => fixture.end());
let warnings: unknown[];
beforeEach(() => {
  warnings = [];
  vi.spyOn(process, "emitWarning").mockImplementation((text) => void warnings.push(text));
});
afterEach(() => void vi.restoreAllMocks());

const newClient = () => clientOf({ endpoints: fixture.client.endpoints });
const keysOf = (name: string) => fixture.client.count({ prefix: `locks/${name}/` });

test("withLock keeps its lock until the work ends, and releases it after close", async () => {
  const client = newClient();
  await client.withLock("work", LASTING, async () => {
    await client.close();
    expect(await keysOf("work")).toBe(1);
  });
  expect(await keysOf("work")).toBe(0);
});

test("a release that close interrupts is completed", async () => {
  const client = newClient();
  const leadership = await client.election("interrupted").campaign("me", LASTING);
  await Promise.all([leadership.resign(), client.close()]);
  expect(await keysOf("interrupted")).toBe(0);
});

test("close warns about the locks that are still held", async () => {
  const client = newClient();
  await client.lock("kept", LASTING);
  await client.withLock("released", LASTING, () => {});
  await client.close();
  expect(warnings).toEqual([expect.stringContaining('"kept"')]);
});

test("a lock is given up if its client is closed before the grant arrives", async () => {
  const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
  proxy.dropResponses("");
  const client = clientOf({ endpoints: [endpoint] });
  const waiting = failureOf(client.lock("granted", LASTING));
  await until("the lock is granted", async () => (await keysOf("granted")) === 1);
  await client.close();
  expect(await waiting).toMatchObject({ code: "CLOSED" });
  await until("the lock is free", async () => (await keysOf("granted")) === 0);
});

test("close ends a wait that is retrying during an outage", async () => {
  const outage = await clusterAndClient({ size: 1 });
  onTestFinished(() => outage.end());
  await outage.client.lock("busy", LASTING);
  const client = clientOf({ endpoints: outage.client.endpoints });
  const waiting = failureOf(client.lock("busy", { waitMs: Infinity }));
  const queued = () => outage.client.count({ prefix: "locks/busy/" });
  await until("the waiter is queued", async () => (await queued()) === 2);
  await outage.cluster.members[0].kill();
  await failureOf(client.get("key"));
  await client.close();
  expect(await waiting).toMatchObject({ code: "CLOSED" });
}, 30_000);

test("the manual's program ends on SIGTERM as a waiter and as the holder", async () => {
  const guide = readFileSync(new URL("../../docs/CLIENT.md", import.meta.url), "utf8");
  const [, code = ""] = /## Shut down\n[^]*?```js\n([^]*?)```/.exec(guide) ?? [];
  const library = JSON.stringify(import.meta.resolve("../../src/client/index.ts"));
  const program = code
    .replace('"quorate-client"', library)
    .replace("http://127.0.0.1:4001", fixture.client.endpoints[0])
    .replace("waitMs:", `ttlMs: ${LASTING.ttlMs}, $&`);
  const file = join(fixture.cluster.folder, "worker.mjs");
  writeFileSync(file, program);
  const holder = new ExampleProcess([process.execPath, file], []);
  await holder.printed("working");
  const waiter = new ExampleProcess([process.execPath, file], []);
  await until("the waiter is queued", async () => (await keysOf("worker")) === 2);
  expect(await waiter.end("SIGTERM")).toBe(0);
  expect(await holder.end("SIGTERM")).toBe(0);
  expect(await keysOf("worker")).toBe(0);
});
