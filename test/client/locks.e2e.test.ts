/** Leases and locks through the client, including node failures and lost messages. */
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import type { Lock, QuorateClient } from "../../src/client/index.ts";
import { until } from "../support/until.ts";
import {
  abortTimeOf,
  behindProxy,
  watchStarted,
  clientOf,
  clusterAndClient,
  failureOf,
  killForTest,
  nowAfterDueTimers,
  LONG_TIMEOUT,
  take,
  urlsOf,
} from "./fixtures.ts";

/** A TTL for leases and locks that must not expire. Its renewals survive a 3-second stall. */
const TTL_MS = 5_000;

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
let client: QuorateClient;
let count = 0;
let name: string;

beforeAll(async () => {
  fixture = await clusterAndClient();
  ({ client } = fixture);
});

beforeEach(() => {
  name = `l${++count}`;
});

afterAll(() => fixture.end());

async function elapse(ms: number): Promise<void> {
  const end = performance.now() + ms;
  await until("the delay has elapsed", () => performance.now() > end, 2 * ms + 1_000);
}

describe("leases", () => {
  test("keys stay while keepAlive runs, and are deleted when the lease expires", async () => {
    const keep = async (key: string) => {
      const lease = await client.leases.grant(TTL_MS);
      const stop = new AbortController();
      const kept = lease.keepAlive(stop.signal);
      await client.put(key, "v", { lease: lease.id });
      expect(await client.get(key)).toMatchObject({ lease: lease.id });
      const end = () => {
        stop.abort();
        return kept;
      };
      return { lease, stop: end };
    };
    const older = await keep(name);
    const newer = await keep(`${name}/newer`);
    await newer.stop();
    await until(
      "the lease's key is deleted",
      async () => (await client.get(`${name}/newer`)) === null,
    );
    expect(await failureOf(newer.lease.renew())).toMatchObject({ code: "LEASE_NOT_FOUND" });
    // Without renewals the older lease would have expired first.
    const { lease } = older;
    expect(await lease.get()).toMatchObject({ id: lease.id, ttlMs: TTL_MS, keys: [name] });
    await older.stop();
  });

  test("a lease can be found by ID, and revoking it makes keepAlive reject", async () => {
    const { id } = await client.leases.grant(TTL_MS);
    const lease = await client.leases.find(id);
    expect(lease.ttlMs).toBe(TTL_MS);
    const keeping = failureOf(lease.keepAlive(new AbortController().signal));
    expect(await lease.renew()).toMatchObject({ id, ttlMs: TTL_MS });
    await client.put(name, "v", { lease: id });
    expect(await lease.revoke()).toMatchObject({ deleted: 1 });
    expect(await keeping).toMatchObject({ code: "LEASE_NOT_FOUND" });
    expect(await failureOf(client.leases.find(id))).toMatchObject({ code: "LEASE_NOT_FOUND" });
  });

  test("keepAlive after find() resolves if aborted during its first renewal", async () => {
    const { id } = await client.leases.grant(60_000);
    const lease = await client.leases.find(id);
    const stop = new AbortController();
    const kept = lease.keepAlive(stop.signal);
    stop.abort(); // The first renewal is still in flight.
    await kept;
    await lease.revoke();
  });

  test("keepAlive after find() rejects with LEASE_LOST if renewals are lost", async () => {
    const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
    const cutOff = clientOf({ endpoints: [endpoint], timeoutMs: 10_000 });
    const granted = await client.leases.grant(TTL_MS);
    const lease = await cutOff.leases.find(granted.id);
    proxy.dropRequests("");
    const never = new AbortController().signal;
    expect(await failureOf(lease.keepAlive(never))).toMatchObject({ code: "LEASE_LOST" });
  });

  test("a partitioned client gets LEASE_LOST before the cluster expires the lease", async () => {
    const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
    const cutOff = clientOf({ endpoints: [endpoint] });
    const events = client.watch({ key: name, events: ["expire"] });
    await watchStarted(events);
    const lease = await cutOff.leases.grant(TTL_MS);
    await client.put(name, "v", { lease: lease.id });
    const expiredAt = take(events, 1).then(nowAfterDueTimers);
    const lost = failureOf(lease.keepAlive(new AbortController().signal));
    proxy.dropRequests("");
    expect(await lost).toMatchObject({ code: "LEASE_LOST" });
    const lostAt = performance.now();
    expect(await expiredAt).toBeGreaterThan(lostAt);
    await events.return?.();
  });
});

describe("locks", () => {
  test("a held lock causes LOCK_HELD, and the next holder gets a greater token", async () => {
    const first = await client.lock(name, { owner: "me", ttlMs: 5_000 });
    // The lock is not reentrant, even for the same owner label.
    const refused = await failureOf(client.lock(name, { owner: "me", ttlMs: 5_000 }));
    expect(refused).toMatchObject({ code: "LOCK_HELD", outcome: "not_applied" });
    expect(refused.details["owner"]).toMatch(/^me /);
    const waiting = client.lock(name, { ttlMs: 5_000, waitMs: 10_000 });
    await first.release();
    const second = await waiting;
    expect(second.token).toBeGreaterThan(first.token);
    expect(second.signal.aborted).toBe(false);
    await second.release();
    await second.release();
  });

  test("withLock runs callbacks one at a time, and releases the lock if one throws", async () => {
    const options = { ttlMs: 5_000, waitMs: 10_000 };
    let inside = 0;
    const work = async () => {
      inside += 1;
      expect(inside).toBe(1);
      await client.put(name, "v");
      inside -= 1;
      return "done";
    };
    const all = [1, 2, 3, 4].map(() => client.withLock(name, options, work));
    expect(await Promise.all(all)).toEqual(["done", "done", "done", "done"]);
    const failing = () => Promise.reject(new Error("no luck"));
    await expect(client.withLock(name, options, failing)).rejects.toThrow("no luck");
    const lock = await client.lock(name);
    await lock[Symbol.asyncDispose]();
    const again = await client.lock(name);
    expect(again.token).toBeGreaterThan(lock.token);
    await again.release();
  });

  test("a lock is renewed beyond its TTL, even if the leader dies", async () => {
    const { cluster } = fixture;
    const leader = await cluster.leader();
    const lock = await client.lock(name, { ttlMs: 2 * TTL_MS });
    await killForTest(cluster, leader);
    await elapse(2 * TTL_MS + 1_000);
    expect(lock.signal.aborted).toBe(false);
    const refused = await failureOf(client.lock(name, { ttlMs: 3_000 }));
    expect(refused).toMatchObject({ code: "LOCK_HELD", details: { token: lock.token } });
    await lock.release();
  });

  test("a waiter fails over to another node when its node dies", async () => {
    const { cluster } = fixture;
    const [follower] = await cluster.followers();
    if (follower === undefined) throw new Error("no followers");
    const others = urlsOf(cluster).filter((url) => url !== follower.url);
    const waiter = clientOf({ endpoints: [follower.url, ...others] });
    const held = await client.lock(name, { ttlMs: 5_000 });
    const waiting = waiter.lock(name, { ttlMs: 5_000, waitMs: 30_000 });
    const queuedOwners = async () => {
      const { items } = await client.list({ prefix: `locks/${name}/` });
      return items.map(({ value }) => value);
    };
    await until("a second client is queued", async () => (await queuedOwners()).length === 2);
    const before = await queuedOwners();
    await killForTest(cluster, follower);
    await until("the queue key is replaced", async () => {
      const now = await queuedOwners();
      return now.length === 2 && now.join() !== before.join();
    });
    await held.release();
    const lock = await waiting;
    expect(lock.token).toBeGreaterThan(held.token);
    await lock.release();
  });

  test("an unlimited wait keeps its queue position across requests", async () => {
    const held = await client.lock(name, { ttlMs: TTL_MS });
    const waiting = client.lock(name, { ttlMs: TTL_MS, waitMs: Number.POSITIVE_INFINITY });
    const waiter = async () => {
      const { items } = await client.list({ prefix: `locks/${name}/` });
      return items.find(({ key }) => key !== held.guard.key);
    };
    await until("the waiter is queued", async () => (await waiter()) !== undefined);
    const entered = await waiter();
    await until("the waiter repeats its request", async () => ((await waiter())?.version ?? 0) > 1);
    await held.release();
    const lock = await waiting;
    expect(lock.token).toBe(entered?.createRevision);
    await lock.release();
  });

  test("a wait that spans several requests removes its key from the queue on timeout", async () => {
    const held = await client.lock(name, { ttlMs: TTL_MS });
    const refused = await failureOf(client.lock(name, { ttlMs: 1_000, waitMs: 700 }));
    expect(refused).toMatchObject({ code: "LOCK_HELD", details: { token: held.token } });
    expect(await client.count({ prefix: `locks/${name}/` })).toBe(1);
    await held.release();
  });

  test("a waiter that stops renewing expires, although its connection stays open", async () => {
    const held = await client.lock(name, { ttlMs: TTL_MS });
    const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
    const options = { ttlMs: 2_000, waitMs: Number.POSITIVE_INFINITY };
    const dead = clientOf({ endpoints: [endpoint] });
    const waiting = failureOf(dead.lock(name, options));
    const queue = { prefix: `locks/${name}/` };
    await until("the waiter is queued", async () => (await client.count(queue)) === 2);
    proxy.cut("");
    await until("only the holder is left", async () => (await client.count(queue)) === 1);
    await dead.close();
    expect(await waiting).toMatchObject({ code: "CLOSED" });
    await held.release();
  });

  test("an aborted wait removes its key from the queue", async () => {
    const held = await client.lock(name, { ttlMs: 5_000 });
    const stop = new AbortController();
    const reason = new Error("enough");
    const waiting = client.lock(name, { ttlMs: 120_000, waitMs: 60_000, signal: stop.signal });
    const found = { prefix: `locks/${name}/` };
    await until("a second client is queued", async () => (await client.count(found)) === 2);
    stop.abort(reason);
    await expect(waiting).rejects.toBe(reason);
    await until("only the holder is left", async () => (await client.count(found)) === 1);
    await held.release();
  });
});

test("a lock whose response was lost is released, even with a very long name", async () => {
  const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
  const lossy = clientOf({ endpoints: [endpoint], timeoutMs: 1_000 });
  const long = `${name}${"é".repeat(400)}`;
  expect(await lossy.get(name, LONG_TIMEOUT)).toBeNull();
  proxy.dropResponses("");
  const lost = await failureOf(lossy.lock(long, { ttlMs: 60_000 }));
  expect(lost).toMatchObject({ code: "NO_ANSWER", outcome: "unknown" });
  const next = await client.lock(long, { waitMs: 10_000 });
  await next.release();
});

test("a client whose lock response was lost is not blocked by its own stale key", async () => {
  const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
  const waiter = clientOf({ endpoints: [endpoint] });
  proxy.dropResponses("");
  const waiting = waiter.lock(name, { ttlMs: 600_000, waitMs: 600_000 });
  await until("the lost request holds the lock", async () => {
    const { items } = await client.list({ prefix: `locks/${name}/` });
    return items.some(({ version }) => version > 1);
  });
  proxy.close();
  proxy.heal();
  await elapse(500);
  await proxy.listen(Number(new URL(endpoint).port));
  await (await waiting).release();
});

describe("lock loss", () => {
  async function expectLossBeforeHandover(
    holder: QuorateClient,
    other: QuorateClient,
    injectFault: () => void,
  ) {
    const lock = await holder.lock(name, { ttlMs: TTL_MS });
    const aborted = abortTimeOf(lock);
    const revision = async () => (await other.get(lock.guard.key))?.modRevision ?? 0;
    const first = await revision();
    await until("the lock is renewed", async () => (await revision()) > first);
    expect(lock.signal.aborted).toBe(false);
    injectFault();
    const next = await other.lock(name, { ttlMs: 5_000, waitMs: 20_000 });
    const gotAt = await nowAfterDueTimers();
    expect(lock.signal.aborted).toBe(true);
    expect(await aborted).toBeLessThan(gotAt);
    expect(lock.signal.reason).toMatchObject({ code: "LOCK_LOST" });
    // A late write by the old holder fails if it includes the guard.
    const { guard } = lock;
    const write = [{ put: { key: `${name}/guarded`, value: "late" } }];
    expect(await other.txn({ compare: [guard], success: write })).toMatchObject({
      succeeded: false,
    });
    const guarded = { compare: [next.guard], success: write };
    expect(await other.txn(guarded)).toMatchObject({ succeeded: true });
    await next.release();
  }

  test("is signaled before the next holder acquires the lock when renewals are lost", async () => {
    const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
    const holder = clientOf({ endpoints: [endpoint] });
    await expectLossBeforeHandover(holder, client, () => proxy.dropRequests(""));
  });

  test("is signaled before the next holder acquires it when the leader is paused", async () => {
    const leader = await fixture.cluster.leader();
    const endpoints = urlsOf(fixture.cluster).filter((url) => url !== leader.url);
    const holder = clientOf({ endpoints: [leader.url] });
    onTestFinished(async () => {
      leader.process.signal("SIGCONT");
      await fixture.cluster.ready();
    });
    await expectLossBeforeHandover(holder, clientOf({ endpoints }), () =>
      leader.process.signal("SIGSTOP"),
    );
  });

  /** Blocks the event loop for `ms`. */
  function blockEventLoop(ms: number): void {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  }

  test("is detected by throwIfLost when a blocked event loop delays the signal", async () => {
    // Three locks share one pause, so that the test can afford a long TTL.
    const options = { ttlMs: 4_000 };
    const lock = await client.lock(name, options);
    lock.throwIfLost();
    const work = () => {
      blockEventLoop(options.ttlMs);
      expect(lock.signal.aborted).toBe(false); // The expiry timer has not run yet.
      expect(() => lock.throwIfLost()).toThrow(/may be lost/);
    };
    // A lock that was released before the pause must not count as lost.
    const early = await client.withLock(`${name}-early`, options, async (held) => {
      await held.release();
      const working = client.withLock(`${name}-work`, options, work);
      await expect(working).rejects.toMatchObject({ code: "LOCK_LOST", outcome: "unknown" });
      return "done";
    });
    expect(early).toBe("done");
    expect(lock.signal.reason).toMatchObject({ code: "LOCK_LOST" });
    await lock.release();
  });

  test("makes withLock reject with LOCK_LOST", async () => {
    const { proxy, endpoint } = await behindProxy(fixture.cluster.members[0]);
    const holder = clientOf({ endpoints: [endpoint] });
    const work = async (lock: Lock) => {
      proxy.dropRequests("");
      await abortTimeOf(lock);
    };
    const error = await failureOf(holder.withLock(name, { ttlMs: 1_500 }, work));
    expect(error).toMatchObject({ code: "LOCK_LOST", outcome: "unknown" });
  });
});
