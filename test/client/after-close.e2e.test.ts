/** After `close()`, nothing of the client keeps the process alive. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { afterAll, expect, test, vi } from "vitest";
import { abortTimeOf, clientOf, clusterAndClient, nowAfterDueTimers } from "./fixtures.ts";

const CLIENT = new URL("../../src/client/index.ts", import.meta.url).href;
const FIXTURE = new URL("../support/peer-proxy.ts", import.meta.url).href;

const { client: other, end } = await clusterAndClient({ size: 1 });
afterAll(end);

/**
 * Runs `activity` in a process, closes its client, and returns the timers and sockets that still
 * keep that process alive. The client reaches the node through a proxy, so `outage()` can end that.
 */
async function resourcesAfter(activity: string): Promise<string[]> {
  const program = `
    import { createServer } from "node:net";
    import { setTimeout as sleep, setImmediate as nextTurn } from "node:timers/promises";
    import { QuorateClient } from ${JSON.stringify(CLIENT)};
    import { PeerProxy } from ${JSON.stringify(FIXTURE)};
    const proxy = new PeerProxy(${new URL(other.endpoints[0]).port});
    const endpoints = ["http://127.0.0.1:" + (await proxy.listen())];
    let client = new QuorateClient({ endpoints, timeoutMs: 300_000 });
    const [lasting, name] = [{ ttlMs: 3_600_000 }, String(process.pid)];
    const ignore = () => {};
    const outage = () => (proxy.close(), sleep(1_500));
    ${activity}
    await client.close();
    proxy.close();
    for (let turn = 0; turn < 10; turn++) await nextTurn();
    console.log(JSON.stringify(process.getActiveResourcesInfo()));
    process.exit();`;
  const args = ["--input-type=module", "--no-warnings", "--eval", program];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return JSON.parse(stdout).filter((kind: string) => /Timeout|TCP/.test(kind));
}

test.each(
  Object.entries({
    "a lease that is kept alive": `
      const lease = await client.leases.grant(lasting.ttlMs);
      lease.keepAlive(new AbortController().signal).catch(ignore);`,
    "a held lock": "await client.lock(name, lasting);",
    "a leadership": 'await client.election(name).campaign("me", lasting);',
    "a followed value": "await client.follow(name);",
    "a followed value in an outage": "await client.follow(name); await outage();",
    "a watch in an outage": `
      const events = client.watch({ key: name });
      await events.next();
      Array.fromAsync(events).catch(ignore);
      await outage();`,
    "a wait for a lock in an outage": `
      await client.get(name);
      await outage();
      client.lock(name, { waitMs: Infinity }).catch(ignore);
      await outage();`,
    "a write that is being retried": `
      client.put(name, "v").catch(ignore);
      const resets = setInterval(() => proxy.reset(), 5);
      proxy.cut("");
      await sleep(1_500);
      clearInterval(resets);`,
    "calls that wait for a connection": `
      proxy.cut("");
      for (let count = 0; count < 100; count++) client.get(name).catch(ignore);
      await sleep(100);`,
    "a TLS handshake that hangs": `
      const silent = createServer((socket) => socket.unref()).listen(0, "127.0.0.1").unref();
      await new Promise((resolve) => silent.once("listening", resolve));
      const url = "https://127.0.0.1:" + silent.address().port;
      client = new QuorateClient({ endpoints: [url], timeoutMs: 300_000 });
      client.get(name).catch(ignore);
      await sleep(200);`,
  }),
)("%s leaves no timer and no socket", async (_, activity) => {
  expect(await resourcesAfter(activity)).toEqual([]);
});

test("keepAlive rejects with CLOSED", async () => {
  const client = clientOf({ endpoints: other.endpoints });
  const lease = await client.leases.grant(3_600_000);
  const kept = lease.keepAlive(new AbortController().signal).catch((error) => error);
  await client.close();
  expect(await kept).toMatchObject({ code: "CLOSED" });
}, 60_000);

test("keepAlive resolves if its signal is aborted right after close", async () => {
  const client = clientOf({ endpoints: other.endpoints });
  const stop = new AbortController();
  const kept = (await client.leases.grant(3_600_000)).keepAlive(stop.signal);
  await client.close();
  stop.abort();
  await expect(kept).resolves.toBeUndefined();
});

test("a lock of a closed client reports its loss before another client gets it", async () => {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const client = clientOf({ endpoints: other.endpoints });
  const lock = await client.lock("closed", { ttlMs: 3_000 });
  const abortedAt = abortTimeOf(lock);
  await client.close();
  spy.mockRestore();
  const next = await other.lock("closed", { waitMs: Infinity });
  const gotAt = await nowAfterDueTimers();
  expect(lock.signal.reason).toMatchObject({ code: "LOCK_LOST" });
  expect(await abortedAt).toBeLessThan(gotAt);
  await next.release();
});
