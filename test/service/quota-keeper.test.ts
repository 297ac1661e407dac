/** The leader sets the quota to what the members can hold. */
import { describe, expect, test } from "vitest";
import { encodeCommand, type Quota } from "../../src/kv/commands/command.ts";
import { FORMAT } from "../../src/kv/format.ts";
import { NO_QUOTA } from "../../src/kv/quota.ts";
import { KvStore } from "../../src/kv/store.ts";
import { configurationOf } from "../../src/raft/membership.ts";
import type { Millis } from "../../src/lib/clock.ts";
import { asIndex, type NodeId, type Term } from "../../src/raft/types.ts";
import { QuotaKeeper, type QuotaKeeperDeps } from "../../src/cluster/quota-keeper.ts";
import { chunksOf, del, put, restore } from "../kv/fixtures.ts";

const SILENCE_MS = 60_000;
const term = 3 as Term;
const capacity = (bytes: number, isDiskLow = false): Quota => ({ bytes, isDiskLow });

/** A leader's quota keeper. The test supplies the capacities of n1, n2 and n3. */
class World {
  now = 0;
  readonly store = new KvStore();
  /** The formats of n1, n2 and n3; null if a member has not responded. */
  formats: readonly (number | null)[] = [1, 1, 1];
  readonly members = ["n1", "n2", "n3"] as NodeId[];
  readonly deps: QuotaKeeperDeps = {
    keepsHistory: false,
    isQuotaSet: false,
    formatOf: (id) => this.formats[this.members.indexOf(id)] ?? null,
    node: {
      currentMembers: () => ({
        configuration: configurationOf({ voters: this.members }),
        index: asIndex(1),
        isCommitted: true,
      }),
      submit: (commands) => {
        for (const command of commands) this.store.apply(command, 1);
      },
    },
    store: this.store,
    timeouts: { absenceMs: SILENCE_MS },
    clock: { now: () => this.now as Millis, after: () => () => {}, defer: () => {} },
  };
  keeper = new QuotaKeeper(this.deps);

  constructor(format = FORMAT) {
    if (format > 1) this.store.apply(encodeCommand({ type: "format", format }), 1);
  }

  hear(capacities: readonly (Quota | null)[], at: Term = term): Quota {
    this.keeper.update(
      at,
      capacities.map((each, i) => ({ id: `n${i + 1}` as NodeId, capacity: each })),
    );
    return this.store.quota;
  }
}

test("the quota tracks the smallest capacity of all members", () => {
  const world = new World();
  expect(world.hear([NO_QUOTA, NO_QUOTA, NO_QUOTA])).toBe(NO_QUOTA);
  expect(world.hear([capacity(9), capacity(5), capacity(7)])).toEqual(capacity(5));
  expect(world.hear([capacity(9), capacity(5, true), capacity(7)])).toEqual(capacity(5, true));
  const { commands } = world.store;
  expect(world.hear([capacity(9), capacity(5, true), capacity(7)])).toEqual(capacity(5, true));
  expect(world.store.commands).toBe(commands);
  expect(world.hear([capacity(9), capacity(8), capacity(7)])).toEqual(capacity(7));
});

test("an unresponsive member's last capacity counts for one minute", () => {
  const world = new World();
  world.hear([capacity(9), capacity(5, true), capacity(7)]);
  world.now = SILENCE_MS - 1;
  expect(world.hear([capacity(9), null, capacity(7)])).toEqual(capacity(5, true));
  world.now = SILENCE_MS;
  expect(world.hear([capacity(9), null, capacity(7)])).toEqual(capacity(7));
});

test("the quota is unchanged if no member responds", () => {
  const world = new World();
  world.hear([capacity(9), capacity(5), capacity(7)]);
  world.now = 2 * SILENCE_MS;
  expect(world.hear([null, null, null])).toEqual(capacity(5));
});

test("a new leader does not raise the quota until all members have responded", () => {
  const world = new World();
  world.store.apply(encodeCommand({ type: "quota", ...capacity(5) }), 1);
  world.now = 2 * SILENCE_MS;
  expect(world.hear([capacity(9), null, capacity(7)])).toEqual(capacity(5));
  expect(world.hear([capacity(9), capacity(8), capacity(7)])).toEqual(capacity(7));
  // The next leader does not know the capacities that this one collected.
  expect(world.hear([capacity(9), null, capacity(9)], 4 as Term)).toEqual(capacity(7));
  expect(world.hear([capacity(9), null, capacity(6)], 4 as Term)).toEqual(capacity(6));
});

test("a new cluster has the newest format at once, unless a member is known to be older", () => {
  const [same, mixed] = [new World(1), new World(1)];
  same.formats = [FORMAT, null, null];
  mixed.formats = [FORMAT, null, 1];
  for (const { keeper } of [same, mixed]) keeper.begin();
  expect([same.store.format, mixed.store.format]).toEqual([FORMAT, 1]);
});

test("only a new cluster whose members can read them gets ids, and snapshots keep them", () => {
  const clusterIds = { founding: "f0", drawn: "d0" };
  const [created, mixed, upgraded] = [new World(1), new World(1), new World(2)];
  for (const world of [created, mixed, upgraded]) {
    world.formats = [FORMAT, FORMAT, world === mixed ? 2 : FORMAT];
    world.keeper = new QuotaKeeper({ ...world.deps, clusterIds });
    if (world !== upgraded) world.keeper.begin();
    world.formats = [FORMAT, FORMAT, FORMAT];
    world.hear([NO_QUOTA, NO_QUOTA, NO_QUOTA]);
    expect(world.store.format).toBe(FORMAT);
  }
  const copies = [created, mixed, upgraded].map(({ store }) =>
    restore(new KvStore(), chunksOf(store)),
  );
  expect(copies.map((copy) => copy.clusterIds)).toEqual([clusterIds, null, null]);
});

test("the format is raised once all members have responded and support it", () => {
  const here = capacity(9);
  const world = new World(1);
  const hear = (formats: World["formats"], capacities: readonly (Quota | null)[]) => {
    world.formats = formats;
    world.hear(capacities);
    return world.store.format;
  };
  expect(hear([2, 2, 1], [here, here, here])).toBe(1);
  expect(hear([2, 2, null], [here, here, here])).toBe(1);
  // A silent member may come back as an older version.
  expect(hear([2, 2, 2], [here, here, null])).toBe(1);
  world.members.push("n4" as NodeId);
  expect(hear([2, 2, 2], [here, here, here])).toBe(1);
  world.members.pop();
  expect(hear([2, 2, 2], [here, here, here])).toBe(2);
  world.hear([here, here, here]);
  const { commands } = world.store;
  expect(hear([2, 2, 1], [here, here, here])).toBe(2);
  expect(world.store.commands).toBe(commands);
  expect(hear([3, 3, 2], [here, here, here])).toBe(2);
  expect(hear([3, 3, 3], [here, here, here])).toBe(3);
});

test("keepsHistory follows the leader's setting once all members support format 2", () => {
  const world = new World(1);
  world.store.apply(encodeCommand({ type: "quota", ...capacity(9) }), 1);
  const all = [capacity(9), capacity(9), capacity(9)];
  world.keeper = new QuotaKeeper({ ...world.deps, keepsHistory: true });
  expect(world.hear(all)).toEqual(capacity(9));
  world.formats = [2, 2, 2];
  world.hear(all);
  expect(world.hear(all)).toEqual({ ...capacity(9), keepsHistory: true });
  world.keeper = new QuotaKeeper(world.deps);
  expect(world.hear(all)).toEqual(capacity(9));
});

test("no quota is written while a member may run the first release", () => {
  const world = new World(1);
  world.formats = [FORMAT, FORMAT, 1];
  world.hear([capacity(9), capacity(9), null]);
  world.now = 2 * SILENCE_MS;
  world.hear([capacity(9), capacity(9), null]);
  expect(world.store.commands).toBe(0);
});

describe("an upgraded cluster whose data exceeds the default quota", () => {
  const all = (bytes: number) => [capacity(bytes), capacity(bytes), capacity(bytes)];
  const INHERITED = { ...capacity(15_000), isInherited: true };

  /** Holds 10,000 bytes. */
  function upgraded(): World {
    const world = new World(1);
    world.store.apply(encodeCommand(put("k", "x".repeat(10_000 - 129))), 1);
    world.formats = [FORMAT, FORMAT, FORMAT];
    world.hear(all(5_000));
    expect(world.hear(all(5_000))).toEqual(INHERITED);
    return world;
  }

  test("accepts writes, and keeps that quota across a snapshot and a new leader", () => {
    const world = upgraded();
    expect(world.store.apply(encodeCommand(put("more", "x".repeat(4_000))), 1).ok).toBe(true);
    restore(world.store, chunksOf(world.store));
    world.keeper = new QuotaKeeper(world.deps);
    const { commands } = world.store;
    expect(world.hear([capacity(5_000), null, null], 4 as Term)).toEqual(INHERITED);
    expect(world.hear(all(5_000), 4 as Term)).toEqual(INHERITED);
    expect(world.store.commands).toBe(commands);
  });

  test("gets the default quota once its data fits, and keeps it", () => {
    const world = upgraded();
    world.store.apply(encodeCommand(del("k")), 1);
    expect(world.hear(all(5_000))).toEqual(capacity(5_000));
    world.store.apply(encodeCommand(put("k", "x".repeat(4_800))), 1);
    expect(world.hear(all(5_000))).toEqual(capacity(5_000));
  });

  test("adopts a larger member capacity, or a quota that the operator sets", () => {
    expect(upgraded().hear(all(16_000))).toEqual(capacity(16_000));
    const world = upgraded();
    world.keeper = new QuotaKeeper({ ...world.deps, isQuotaSet: true });
    expect(world.hear(all(5_000))).toEqual(capacity(5_000));
  });
});

test("a quota that was set for etcd counts like etcd once all members know format 4", () => {
  const world = new World(3);
  const capacities = [capacity(9), capacity(9), capacity(9)];
  world.keeper = new QuotaKeeper({ ...world.deps, isQuotaSet: true, countsLikeEtcd: true });
  expect(world.hear(capacities)).toEqual(capacity(9));
  world.formats = [FORMAT, FORMAT, FORMAT];
  world.hear(capacities);
  expect(world.hear(capacities)).toEqual({ ...capacity(9), countsLikeEtcd: true });
  world.keeper = new QuotaKeeper(world.deps);
  expect(world.hear(capacities)).toEqual(capacity(9));
});
