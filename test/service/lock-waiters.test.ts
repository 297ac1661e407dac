/** The queue keys of lock waiters: their leases, their positions, and which one holds the lock. */
import { afterEach, expect, test } from "vitest";
import type { LockRequest } from "../../src/service/locks/layout.ts";
import { openRequest, testLayer } from "../net/request/layer.ts";
import { eventually } from "../support/until.ts";
import { failure, keyFor, Lab, type LabNode, type LabOptions, putOf, within } from "./lab.ts";

const LONG_MS = 300_000;
const name = "job";

let lab: Lab;
let node: LabNode;
afterEach(() => lab.close());

/** Starts a node on which "a" holds the lock. */
async function start(options: LabOptions = {}) {
  lab = await Lab.start(["n1"], options);
  node = await lab.leader();
  const { token } = await acquire({ owner: "a" });
  return { release: () => node.service.locks.release({ name, token }, within()) };
}

function acquire(request: Partial<LockRequest> & { owner: string }, call = within()) {
  return node.service.locks.acquire({ name, ttlMs: LONG_MS, waitMs: 0, ...request }, call);
}

const state = () => node.service.locks.state(name, within());
const keyOfB = () => node.store.get(keyFor("locks/job/b"));
const leaseOfB = () => node.store.leases.findIncludingHidden(keyOfB()?.lease ?? 0);

test("a waiter's lease is short, and is renewed without new revisions", async () => {
  const { release } = await start();
  const waiting = acquire({ owner: "b", waitMs: LONG_MS });
  await eventually(() => expect(leaseOfB()).toMatchObject({ ttlMs: 5_000 }));
  const { revision } = node.store;
  const deadline = leaseOfB()?.deadline ?? 0;
  await eventually(() => expect(leaseOfB()?.deadline).toBeGreaterThan(deadline));
  expect(node.store.revision).toBe(revision);
  await release();
  await waiting;
  expect(leaseOfB()).toMatchObject({ ttlMs: LONG_MS });
});

test("a waiter with keepsPlace keeps its queue position until it disconnects", async () => {
  await start();
  const request = { owner: "b", waitMs: 1, keepsPlace: true };
  expect(await failure(acquire(request))).toMatchObject({ code: "LOCK_HELD" });
  const { createRevision } = keyOfB() ?? {};
  expect(createRevision).toBeDefined();
  const { scope } = openRequest(testLayer());
  const next = failure(acquire({ ...request, waitMs: LONG_MS }, { ...within(), scope }));
  await eventually(() => expect(keyOfB()).toMatchObject({ createRevision, version: 2 }));
  expect(await state()).toMatchObject({ waiting: 1 });
  scope.close();
  await next;
  expect(keyOfB()).toBeNull();
});

test("deleting the key of a waiter with keepsPlace ends its request", async () => {
  await start();
  const waiting = failure(acquire({ owner: "b", waitMs: LONG_MS, keepsPlace: true }));
  await eventually(() => expect(keyOfB()).not.toBeNull());
  const key = keyFor("locks/job/b");
  await node.service.write(
    { type: "delete", key, conditions: [], returnPrevious: false },
    within(),
  );
  expect(await waiting).toMatchObject({ code: "LOCK_HELD" });
  expect(keyOfB()).toBeNull();
});

test("the first waiter is not the holder until it claims the lock", async () => {
  const { release } = await start();
  const lease = { kind: "ttl", ttlMs: LONG_MS } as const;
  const { revision } = await node.service.write({ ...putOf("locks/job/b", "b"), lease }, within());
  await release();
  const unclaimed = { holder: null, waiting: 1 };
  expect(await state()).toEqual(unclaimed);
  expect((await node.service.locks.list(null, 10, within())).locks).toEqual([
    { name, ...unclaimed },
  ]);
  expect(await failure(acquire({ owner: "c" }))).not.toHaveProperty("details.owner");
  expect(await acquire({ owner: "b" })).toMatchObject({ token: revision });
  await node.service.write(putOf("other", "v"), within());
  expect(await state()).toMatchObject({ holder: { owner: "b" }, waiting: 0 });
  await node.service.write(putOf("other", "v"), within());
  await node.service.write({ type: "compact", revision: node.store.revision - 1 }, within());
  expect(await state()).toMatchObject({ holder: { owner: "b" }, waiting: 0 });
});

test("during an import, lock requests fail with the import error, not LOCK_HELD", async () => {
  const { release } = await start();
  const holding = { name, token: (await state()).holder?.token ?? 0 };
  await node.service.alarms.setImportLock(true, within());
  const refused = { code: "IMPORT_IN_PROGRESS" };
  expect(await failure(acquire({ name: "free", owner: "b" }))).toMatchObject(refused);
  expect(await failure(acquire({ owner: "b", waitMs: LONG_MS }))).toMatchObject(refused);
  expect(await failure(node.service.locks.renew(holding, LONG_MS, within()))).toMatchObject(
    refused,
  );
  expect(await failure(release())).toMatchObject(refused);
  await node.service.alarms.setImportLock(false, within());
  expect(await release()).toMatchObject({ released: true });
});
