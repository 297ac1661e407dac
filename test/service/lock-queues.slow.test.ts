/** Lock waiters are woken only by changes to their own queue. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { HeldLock } from "../../src/service/locks/locks.ts";
import { TXN_LENGTH_MAX } from "../../src/core/kv/commands/operation.ts";
import { LockQueues } from "../../src/service/locks/queues.ts";
import { QUEUE_MAX } from "../../src/service/locks/layout.ts";
import { keyFor, Lab, type LabNode, type LabOptions, putOf, within } from "./lab.ts";
import { eventually } from "../support/until.ts";

/** Longer than any test takes. */
const LONG_MS = 300_000;

let lab: Lab;
afterEach(() => lab.close());

interface LockOptions {
  readonly owner: string;
  readonly ttlMs?: number;
  readonly waitMs?: number;
}

function take(
  node: LabNode,
  { owner, ttlMs = LONG_MS, waitMs = 0 }: LockOptions,
): Promise<HeldLock> {
  return node.service.locks.acquire({ name: "job", owner, ttlMs, waitMs }, within());
}

async function release(node: LabNode, { token }: HeldLock): Promise<boolean> {
  return (await node.service.locks.release({ name: "job", token }, within())).released;
}

async function waiting(node: LabNode): Promise<number> {
  return (await node.service.locks.state("job", within())).waiting;
}

/** Writes sequentially, so that each write gets its own revision. */
async function write(node: LabNode, count: number): Promise<void> {
  for (let at = 0; at < count; at++) await node.service.write(putOf("other", "v"), within());
}

test("500 lock waiters add no work to unrelated writes", async () => {
  lab = await Lab.start(["n1"]);
  const node = await lab.leader();
  const held = await take(node, { owner: "first" });
  const owners = Array.from({ length: 500 }, (_, at) => `owner-${at}`);
  const order: string[] = [];
  const waits = Promise.allSettled(
    owners.map(async (owner) => {
      const own = await take(node, { owner, waitMs: LONG_MS });
      order.push(owner);
      await release(node, own);
    }),
  );
  await eventually(async () => expect(await waiting(node)).toBe(500));

  const scan = vi.spyOn(node.store, "read");
  const wakeAll = vi.spyOn(LockQueues.prototype, "wakeAll");
  for (let round = 0; round < 20; round++) {
    const puts = Array.from({ length: 50 }, (_, at) => putOf(`other-${at}`, "v"));
    await Promise.all(puts.map((put) => node.service.write(put, within())));
    expect(scan).not.toHaveBeenCalled();
  }
  expect(wakeAll).not.toHaveBeenCalled();
  wakeAll.mockRestore();

  await release(node, held);
  await waits;
  expect(order).toEqual(owners);
});

describe("a queue filled with keys that are not lock requests", () => {
  let node: LabNode;
  beforeEach(async () => {
    lab = await Lab.start(["n1"]);
    node = await lab.leader();
  });

  async function fill(keys: number): Promise<void> {
    for (let at = 0; at < keys; at += TXN_LENGTH_MAX) {
      const count = Math.min(TXN_LENGTH_MAX, keys - at);
      const success = Array.from({ length: count }, (_, i) => ({
        type: "put" as const,
        key: keyFor(`locks/job/${at + i}`),
        value: new Uint8Array(),
        lease: { kind: "none" } as const,
        returnPrevious: false,
      }));
      await node.service.write({ type: "txn", compares: [], success, failure: [] }, within());
    }
  }

  test("rejects new waiters, and still serves the holder", async () => {
    const held = await take(node, { owner: "first" });
    await fill(QUEUE_MAX - 1);
    const refused = { code: "OVERLOADED", outcome: "not_applied" };
    await expect(take(node, { owner: "late", waitMs: LONG_MS })).rejects.toMatchObject(refused);
    expect(await take(node, { owner: "first" })).toMatchObject({ token: held.token });
    expect(await waiting(node)).toBe(QUEUE_MAX - 1);
    expect(await release(node, held)).toBe(true);
  });

  test("fails requests without scanning all of its keys", async () => {
    await fill(40_000);
    const scan = vi.spyOn(node.store, "read");
    for (let times = 0; times < 20; times++) {
      const refused = { code: "OVERLOADED", outcome: "not_applied" };
      await expect(take(node, { owner: "late", waitMs: LONG_MS })).rejects.toMatchObject(refused);
      await expect(waiting(node)).rejects.toMatchObject(refused);
    }
    // Null: the read stopped at its limit.
    expect(new Set(scan.mock.results.map(({ value }): unknown => value))).toEqual(new Set([null]));
  });
});

test("concurrent requests share one read of an unchanged queue", async () => {
  lab = await Lab.start(["n1"]);
  const node = await lab.leader();
  await take(node, { owner: "first" });
  const scan = vi.spyOn(node.store, "read");
  await node.service.write(putOf("locks/job/other", ""), within());
  const found = await Promise.all(Array.from({ length: 100 }, () => waiting(node)));
  expect(new Set(found)).toEqual(new Set([1]));
  expect(scan).toHaveBeenCalledTimes(1);
});

describe("a waiter is woken", () => {
  const waitMs = LONG_MS;

  test("by a release on another node", async () => {
    lab = await Lab.start(["n1", "n2", "n3"]);
    const leader = await lab.leader();
    const follower = await lab.follower();
    const held = await take(leader, { owner: "a" });
    const wait = take(follower, { owner: "b", waitMs });
    await eventually(async () => expect(await waiting(leader)).toBe(1));
    await release(leader, held);
    expect(await wait).toMatchObject({ owner: "b" });
  });

  test("by the expiry of the holder's TTL", async () => {
    lab = await Lab.start(["n1", "n2", "n3"]);
    const held = await take(await lab.leader(), { owner: "a", ttlMs: 200 });
    const follower = await lab.follower();
    const { token } = await take(follower, { owner: "b", waitMs });
    expect(token).toBeGreaterThan(held.token);
  });

  test("by the deletion of its key, and rejoins the queue at the end", async () => {
    lab = await Lab.start(["n1"]);
    const node = await lab.leader();
    const held = await take(node, { owner: "a" });
    const order: string[] = [];
    const waits: Promise<void>[] = [];
    for (const [at, owner] of ["b", "c"].entries()) {
      const served = async () => {
        const own = await take(node, { owner, waitMs });
        order.push(owner);
        await release(node, own);
      };
      waits.push(served());
      await eventually(async () => expect(await waiting(node)).toBe(at + 1));
    }
    const { key } = putOf("locks/job/b", "");
    const removal = { type: "delete", key, conditions: [], returnPrevious: false } as const;
    await node.service.write(removal, within());
    await eventually(async () => expect(await waiting(node)).toBe(2));
    await release(node, held);
    await Promise.all(waits);
    expect(order).toEqual(["c", "b"]);
  });

  describe("by a snapshot that this node installs", () => {
    let leader: LabNode;
    let follower: LabNode;
    const options: LabOptions = { snapshotEntries: 20 };

    beforeEach(async () => {
      lab = await Lab.start(["n1", "n2", "n3"], options);
      leader = await lab.leader();
      follower = await lab.follower();
    });

    test.each([{ compacts: false }, { compacts: true }])(
      "with compacted history: $compacts",
      async ({ compacts }) => {
        const held = await take(leader, { owner: "a" });
        const wait = take(follower, { owner: "b", waitMs });
        await eventually(async () => expect(await waiting(leader)).toBe(1));
        const missed = follower.node.status().applied;
        lab.isLost = ({ to, type }) => to === follower.id && type === "append";
        await release(leader, held);
        await write(leader, 2);
        const { revision } = leader.store;
        if (compacts) await leader.service.write({ type: "compact", revision }, within());
        await write(leader, 50);
        await eventually(() => expect(leader.node.status().firstIndex).toBeGreaterThan(missed + 1));
        lab.isLost = () => false;
        expect(await wait).toMatchObject({ owner: "b" });
      },
    );
  });
});
