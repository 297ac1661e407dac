/** Renewals beside writes that wait, beside a busy leader, and at a member that is behind. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { prefixEnd } from "../../src/core/kv/mvcc/key.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { ServiceError } from "../../src/net/request/errors.ts";
import { Renewals } from "../../src/service/leases.ts";
import { eventually } from "../support/until.ts";
import { failure, keyFor, Lab, type LabNode, type LabOptions, putOf, within } from "./lab.ts";

const LEASE = 7;
const TTL_MS = 600_000;
const LOCK = { name: "é/job", owner: "ö", ttlMs: TTL_MS, waitMs: 0 };
let lab: Lab | undefined;

afterEach(async () => {
  await lab?.close();
  lab = undefined;
});

/** Starts a cluster whose follower holds a lease and a lock. */
async function start(options?: LabOptions) {
  lab = await Lab.start(["n1", "n2", "n3"], options);
  const [leader, follower] = [await lab.leader(), await lab.follower()];
  await follower.service.write({ type: "grant", id: LEASE, ttlMs: TTL_MS }, within());
  const put = { ...putOf("app/a", "1"), lease: { kind: "lease", id: LEASE } };
  const txn = { type: "txn", compares: [], success: [put], failure: [] };
  await follower.service.write(txn, within());
  const { key, token, owner } = await follower.service.locks.acquire(LOCK, within());
  return { leader, follower, held: { key, token, owner }, holding: { name: LOCK.name, token } };
}

/** The node gets no entries from now on, and lacks one write. */
async function leaveBehind({ id }: LabNode, leader: LabNode, call = within()): Promise<void> {
  lab.isLost = ({ to, type }) => to === id && type === "append";
  await leader.service.write(putOf("app/missed", "1"), call);
}

describe("while a node's window is full", () => {
  test("a write fails as not applied, and is never appended", async () => {
    const { leader, follower } = await start();
    await leaveBehind(follower, leader);
    const large = follower.service.write(putOf("large", "x".repeat(200_000)), within(300));
    expect(await failure(large)).toMatchObject({ outcome: "unknown" });
    const waiting = follower.service.write(putOf("waiting", "1"), within(300));
    expect(await failure(waiting)).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
    lab.isLost = () => false;
    await follower.service.write(putOf("later", "1"), within());
    expect(follower.store.get(keyFor("large"))).not.toBeNull();
    expect(follower.store.get(keyFor("waiting"))).toBeNull();
  });

  test("renewals pass the writes, even if those have used up the node's limit", async () => {
    const writes = { writesMax: 2, bytesMax: 1_000_000, windowBytesMin: 1_000 };
    const { follower, held, holding } = await start({ limits: { writes } });
    const gate = Promise.withResolvers<void>();
    const arrived = Promise.withResolvers<void>();
    lab.onCall = ({ type }) => {
      if (type !== "forward") return Promise.resolve();
      lab.onCall = () => Promise.resolve();
      arrived.resolve();
      return gate.promise;
    };
    const put = () => follower.service.write(putOf("k", "x".repeat(50_000)), within(30_000));
    const blocked = [put(), put()];
    await arrived.promise;
    expect(await failure(put())).toMatchObject({ code: "OVERLOADED" });
    expect(await follower.service.renew(LEASE, within())).toMatchObject({ id: LEASE });
    expect(await follower.service.locks.renew(holding, TTL_MS, within())).toEqual(held);
    gate.resolve();
    await Promise.all(blocked);
  });
});

describe("at a member that is behind", () => {
  test("the leader renews leases and locks", async () => {
    const { leader, follower, held, holding } = await start();
    const before = leader.store.leases.get(LEASE).deadline;
    await leaveBehind(follower, leader);
    const lease = await follower.service.renew(LEASE, within());
    expect(lease).toEqual(leader.store.leases.get(LEASE));
    expect(lease.deadline).toBeGreaterThan(before);
    expect(await follower.service.locks.renew(holding, TTL_MS, within())).toEqual(held);
  });

  test("a renewal is not repeated when the member has caught up", async () => {
    const { leader, follower, held, holding } = await start();
    await leaveBehind(follower, leader);
    await follower.service.locks.renew(holding, TTL_MS, within());
    const { modRevision } = leader.store.get(held.key);
    lab.isLost = () => false;
    await eventually(() => expect(follower.store.revision).toBe(leader.store.revision));
    await follower.service.write(putOf("later", "1"), within());
    expect(follower.store.get(held.key).modRevision).toBe(modRevision);
  });

  test("a late copy of a renewal does not shorten the lock after the next renewal", async () => {
    const { leader, follower, held, holding } = await start();
    const gate = Promise.withResolvers<void>();
    const forwarded = Promise.withResolvers<void>();
    lab.onCall = ({ type }) => (type === "forward" ? gate.promise : Promise.resolve());
    lab.onForwarded = async () => forwarded.resolve();
    await follower.service.locks.renew(holding, TTL_MS, within(30_000));
    await leader.service.locks.renew(holding, 2 * TTL_MS, within());
    gate.resolve();
    await forwarded.promise;
    await follower.service.write(putOf("later", "1"), within());
    await follower.service.write(putOf("later", "2"), within());
    const { lease } = leader.store.get(held.key);
    expect(leader.store.leases.get(lease).ttlMs).toBe(2 * TTL_MS);
  });

  test.for([
    { change: "renewed with the same TTL", ttlMs: TTL_MS, isConfirmed: true },
    { change: "renewed with another TTL", ttlMs: 2 * TTL_MS, isConfirmed: false },
    { change: "released", ttlMs: null, isConfirmed: false },
  ])("the leader judges a lock again that is $change during its renewal", async (row) => {
    const { leader, held, holding } = await start();
    const { service } = leader;
    const renew = service.renew.bind(service);
    // Each change ends the lease that the leader has just looked up.
    vi.spyOn(service, "renew").mockImplementationOnce(async (id, call) => {
      if (row.ttlMs === null) await service.locks.release(holding, within());
      else await service.locks.renew(holding, row.ttlMs, within());
      return renew(id, call);
    });
    const target = { type: "lock", ...holding, ttlMs: TTL_MS };
    const [reply] = await service.renewalRelay.accept([{ author: null, client: "c", target }]);
    expect(reply).toEqual(row.isConfirmed ? expect.objectContaining(held) : null);
  });

  test("the leader changes no TTL, and a failure after its call is unknown", async () => {
    const { leader, follower, held, holding } = await start();
    await leaveBehind(follower, leader);
    const before = leader.store.get(held.key);
    const error = await failure(follower.service.locks.renew(holding, TTL_MS / 2, within(1_500)));
    expect(error).toMatchObject({ code: "COMMIT_TIMEOUT", outcome: "unknown", retryable: true });
    expect(leader.store.get(held.key)).toEqual(before);
  });

  test("a lease or lock that has ended meanwhile is not reported as renewed", async () => {
    const { leader, follower, holding } = await start();
    await leaveBehind(follower, leader);
    await leader.service.write({ type: "revoke", id: LEASE }, within());
    await leader.service.locks.release(holding, within());
    const lease = follower.service.renew(LEASE, within(30_000));
    const lock = failure(follower.service.locks.renew(holding, TTL_MS, within(30_000)));
    const asked = () => lab.calls.filter(({ type }) => type === "renew").length;
    await eventually(() => expect(asked()).toBeGreaterThan(2));
    lab.isLost = () => false;
    expect(await lease).toBeNull();
    expect(await lock).toMatchObject({ code: "LOCK_HELD" });
  });

  test("the leader applies the client's current permissions", async () => {
    const { leader, follower, holding } = await start();
    const { users } = leader.service;
    const by = (user: string, timeoutMs?: number) => {
      return { ...within(timeoutMs), author: { user, authRevision: leader.store.users.revision } };
    };
    const permissions = ["app/", "locks/"]
      .map(keyFor)
      .map((key) => ({ right: "readwrite", key, end: prefixEnd(key) }));
    await users.change({ type: "enable", passwordHash: "" }, within());
    await users.change({ type: "putRole", role: "r", isOperator: false, permissions }, by("root"));
    const eve = { type: "putUser", user: "eve", passwordHash: null, newRoles: ["r"] };
    await users.change(eve, by("root"));
    await leaveBehind(follower, leader, by("root"));
    const { service } = follower;
    const renewBoth = (call) => [
      service.renew(LEASE, call),
      service.locks.renew(holding, TTL_MS, call),
    ];
    await Promise.all(renewBoth(by("eve")));
    await users.change({ type: "deleteRole", role: "r" }, by("root")).catch(() => {});
    const { commands } = leader.store;
    const { deadline } = leader.store.leases.get(LEASE);
    const anonymous = within(1_500);
    const refused = [...renewBoth(by("eve", 1_500)), ...renewBoth(anonymous)];
    for (const error of await Promise.all(refused.map(failure)))
      expect(error).toMatchObject({ code: "COMMIT_TIMEOUT" });
    expect([leader.store.commands, leader.store.leases.get(LEASE).deadline]).toEqual([
      commands,
      deadline,
    ]);
  });
});

test("concurrent renewals of one lock all succeed", async () => {
  const { follower, held, holding } = await start();
  const renewals = [1, 2, 3].map(() => follower.service.locks.renew(holding, TTL_MS, within()));
  expect(await Promise.all(renewals)).toEqual([held, held, held]);
});

describe("a batch of renewals", () => {
  function renewalsThatFail(errors: readonly ServiceError[]) {
    const batches = [];
    const write = async (command: Uint8Array) => {
      const error = errors[batches.push(command) - 1];
      if (error !== undefined) throw error;
      return { ok: true, leases: [{ id: LEASE }] };
    };
    const writer = { write, refusalOf: () => null };
    return { renewals: new Renewals({ writer, clock: nodeClock }), batches };
  }

  const overloaded = new ServiceError("OVERLOADED", "busy");

  test("is sent again after a refusal for overload", async () => {
    const { renewals, batches } = renewalsThatFail([overloaded, overloaded]);
    expect(await renewals.renew(LEASE, within().deadline)).toEqual({ id: LEASE });
    expect(batches).toHaveLength(3);
  });

  test("is sent again without the renewals that are past their deadline", async () => {
    const { renewals, batches } = renewalsThatFail([overloaded]);
    const overdue = failure(renewals.renew(LEASE + 1, within(50).deadline));
    await renewals.renew(LEASE, within().deadline);
    expect(await overdue).toMatchObject({ code: "COMMIT_TIMEOUT" });
    expect(batches[1].length).toBeLessThan(batches[0].length);
  });

  test("fails if there is no leader", async () => {
    const { renewals } = renewalsThatFail([new ServiceError("NO_LEADER", "none")]);
    expect(await failure(renewals.renew(LEASE, within().deadline))).toMatchObject({
      code: "NO_LEADER",
    });
  });
});
