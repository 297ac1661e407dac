/** The consistency guarantees of reads on any node. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { must } from "../../src/lib/assert.ts";
import type { ServiceError } from "../../src/net/request/errors.ts";
import type { ReadCall } from "../../src/net/request/call.ts";
import { failure, keyFor, Lab, type LabNode, linearizable, putOf, stale, within } from "./lab.ts";
import { eventually } from "../support/until.ts";

const TIMEOUT_MS = 5_000;
let lab: Lab;

async function start(): Promise<void> {
  lab = await Lab.start(["n1", "n2", "n3"]);
}

afterEach(async () => {
  await lab.close();
});

async function read(node: LabNode, call: ReadCall) {
  const { found, ...rest } = await node.service.reads.get(keyFor("k"), null, call);
  return { ...rest, value: found === null ? null : Buffer.from(found.value).toString() };
}

async function errorOf(request: Promise<unknown>) {
  const { code, outcome, details } = (await failure(request)) as ServiceError;
  return { code, outcome, details };
}

describe("linearizable", () => {
  test("every node sees a write that was acknowledged by any other", async () => {
    await start();
    await lab.leader();
    for (let round = 0; round < 5; round++) {
      for (const writer of lab.nodes) {
        const value = `${writer.id}-${round}`;
        await writer.service.write(putOf("k", value), within());
        const seen = await Promise.all(lab.nodes.map((node) => read(node, linearizable())));
        expect(seen.map((reading) => reading.value)).toEqual([value, value, value]);
      }
    }
  });

  test("a read goes to the new leader while the old one does not respond", async () => {
    await start();
    const old = await lab.leader();
    await old.service.write(putOf("k", "v"), within());
    const follower = await lab.follower();
    lab.onCall = ({ to }) => (to === old.id ? new Promise(() => {}) : Promise.resolve());
    const reading = read(follower, linearizable(20_000));
    lab.cut(old.id);
    expect(await reading).toMatchObject({ value: "v" });
  });

  test("a follower batches reads, but never into a ReadIndex call already in flight", async () => {
    await start();
    const follower = await lab.follower();
    lab.calls.length = 0;
    const releases: (() => void)[] = [];
    lab.onCall = () =>
      new Promise((resolve) => {
        releases.push(resolve);
      });
    const first = read(follower, linearizable());
    await eventually(() => expect(releases).toHaveLength(1));
    const later = Array.from({ length: 20 }, () => read(follower, linearizable()));
    const isSettled = vi.fn();
    for (const reading of later) void reading.then(isSettled);
    releases[0]?.();
    await first;
    await eventually(() => expect(releases).toHaveLength(2));
    expect(isSettled).not.toHaveBeenCalled();
    releases[1]?.();
    await Promise.all(later);
    expect(lab.calls.map(({ type }) => type)).toEqual(["readIndex", "readIndex"]);
  });

  test("a deposed leader does not serve reads from its own state", async () => {
    await start();
    const old = await lab.leader();
    await old.service.write(putOf("k", "old"), within());
    lab.cut(old.id);
    const isRead = read(old, linearizable(10_000));
    const next = await lab.leader();
    await next.service.write(putOf("k", "new"), within());
    lab.heal();
    expect((await isRead).value).toBe("new");
  });

  test("without a leader, a read waits and then fails with NO_LEADER", async () => {
    await start();
    const follower = await lab.follower();
    for (const { id } of lab.nodes) lab.cut(id);
    await eventually(() => expect(follower.service.leadership.leader).toBeNull());
    expect(await errorOf(read(follower, linearizable(100)))).toMatchObject({
      code: "NO_LEADER",
      outcome: "not_applied",
    });
    const waiting = read(follower, linearizable(10_000));
    lab.heal();
    expect((await waiting).value).toBeNull();
  });

  test("a read times out if the leader does not respond", async () => {
    await start();
    const follower = await lab.follower();
    lab.onCall = () => new Promise(() => {});
    const error = await errorOf(read(follower, linearizable(100)));
    expect(error).toMatchObject({ code: "READ_TIMEOUT", outcome: "not_applied" });
  });
});

describe("stale", () => {
  test("reads the node's own state, even on a deposed leader", async () => {
    await start();
    const old = await lab.leader();
    await old.service.write(putOf("k", "old"), within());
    const cutAt = performance.now();
    lab.cut(old.id);
    const next = await lab.leader();
    await next.service.write(putOf("k", "new"), within());
    expect((await read(old, stale())).value).toBe("old");
    const { value, lastContactMs } = await read(next, stale());
    expect(value).toBe("new");
    // A leader's last contact is its last contact with a quorum.
    expect(lastContactMs).toBeLessThan(performance.now() - cutAt);
  });

  test("is rejected if the last leader contact is too old", async () => {
    await start();
    const follower = await lab.follower();
    expect((await read(follower, stale(300_000))).lastContactMs).toBeLessThan(300_000);
    lab.cut(follower.id);
    await eventually(async () => {
      expect(await errorOf(read(follower, stale(100)))).toMatchObject({ code: "TOO_STALE" });
    });
    expect((await read(follower, stale())).lastContactMs ?? 1_000).toBeGreaterThan(100);
    lab.heal();
    await eventually(() => read(follower, stale(100)));
  });

  test("with a minimum revision, sees a write made through another node", async () => {
    await start();
    await lab.leader();
    for (let round = 0; round < 20; round++) {
      const writer = must(lab.nodes[round % 3], "a node");
      const reader = must(lab.nodes[(round + 1) % 3], "a node");
      const { revision } = await writer.service.write(putOf("k", String(round)), within());
      const reading = await read(reader, { ...stale(), minRevision: revision });
      expect(reading.value).toBe(String(round));
      expect(reading.storeRevision).toBeGreaterThanOrEqual(revision);
    }
  });

  test("a lagging node waits for the minimum revision, unless it is far ahead", async () => {
    await start();
    const leader = await lab.leader();
    const follower = await lab.follower();
    lab.cut(follower.id);
    const { revision } = await leader.service.write(putOf("k", "new"), within());
    const after = (minRevision: number, ms: number) => {
      return read(follower, { ...stale(), ...within(ms), minRevision });
    };
    expect(await errorOf(after(revision, 100))).toEqual({
      code: "REVISION_NOT_REACHED",
      outcome: "not_applied",
      details: { current: revision - 1 },
    });
    const waiting = after(revision, TIMEOUT_MS);
    lab.heal();
    expect((await waiting).value).toBe("new");
    expect(await errorOf(after(revision + 1_000_000, TIMEOUT_MS))).toMatchObject({
      code: "REVISION_IN_FUTURE",
      details: { current: revision },
    });
  });
});

describe("an old revision", () => {
  test("is readable until it is compacted", async () => {
    lab = await Lab.start(["n1"], {
      limits: { retention: { ageMs: 3_600_000, bytesMax: 10_000 } },
    });
    const { service, store } = await lab.leader();
    // Suspend the leader's compaction check, which could run during the writes.
    const compactionDue = vi.spyOn(store, "compactionDue").mockReturnValue(null);
    for (let at = 1; at <= 100; at++) await service.write(putOf("k", `v${at}`), within());
    const key = keyFor("k");
    const { found } = await service.reads.get(key, 50, linearizable());
    expect(found).toMatchObject({ version: 49, modRevision: 50 });
    expect(await errorOf(service.reads.get(key, 102, linearizable()))).toMatchObject({
      code: "REVISION_IN_FUTURE",
      details: { current: 101 },
    });
    // The history exceeds its size limit, so the leader compacts it.
    compactionDue.mockRestore();
    // The leader first needs the limits of all members, and the lab runs no rounds.
    service.memberSettings.onRound(service.leadership.term, []);
    await eventually(() => expect(store.historyBytes).toBeLessThanOrEqual(10_000));
    expect(await errorOf(service.reads.get(key, 2, linearizable()))).toMatchObject({
      code: "REVISION_COMPACTED",
      details: { oldest: store.compactRevision, current: 101 },
    });
  });
});

test("a node becomes ready even if its leader takes more than a second to respond", async () => {
  await start();
  lab.onCall = () => sleep(1_100);
  const isReady = () => lab.nodes.every(({ service }) => service.checks().every(({ ok }) => ok));
  await eventually(() => expect(isReady()).toBe(true));
});

test("a node is ready when it knows a leader and has caught up with it", async () => {
  await start();
  const [first] = lab.nodes;
  const { service } = must(first, "n1");
  const isReady = () => service.checks().every(({ ok }) => ok);
  expect(isReady()).toBe(false);
  await eventually(() => expect(isReady()).toBe(true));
  for (const { id } of lab.nodes) lab.cut(id);
  await eventually(() => expect(isReady()).toBe(false));
});

test("a large number of leases is listed in bounded batches", async () => {
  lab = await Lab.start(["n1"]);
  const { store, service } = await lab.leader();
  const ids = [...Array.from({ length: 600 }, (_, at) => 2 * at + 1), 2n ** 60n, 2n ** 64n - 1n];
  const grants = ids.map((id) => ({ type: "grant", id, ttlMs: 60_000 }) as const);
  await Promise.all(grants.map((grant) => service.write(grant, within())));
  const from = vi.spyOn(store.leases, "from");
  const listed = await service.reads.leases(1, Number.POSITIVE_INFINITY, within());
  expect(listed.map(({ id }) => id)).toEqual(ids);
  expect(Math.max(...from.mock.calls.map(([, limit]) => limit))).toBeLessThan(ids.length);
  expect(await service.reads.leases(2, 300, within())).toEqual(listed.slice(1, 301));
});
