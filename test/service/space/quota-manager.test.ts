/** The leader sets the quota to what all members support. */
import { describe, expect, test } from "vitest";
import { encodeCommand, type Quota } from "../../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { type NodeId, type Term } from "../../../src/core/raft/types.ts";
import { MemberReports } from "../../../src/service/reports/member-reports.ts";
import { QuotaManager } from "../../../src/service/space/quota-manager.ts";
import { chunksOf, del, put, restore } from "../../core/kv/fixtures.ts";

const SILENCE_MS = 60_000;
const term = 3 as Term;
const capacity = (bytes: number, isDiskLow = false): Quota => ({ bytes, isDiskLow });

/** A leader's QuotaManager. The test supplies the capacities of n1, n2 and n3. */
class Fixture {
  now = 0;
  readonly store = new KvStore();
  readonly members = ["n1", "n2", "n3"] as NodeId[];
  /** When each member last responded to the leader. */
  readonly heardAt = new Map<NodeId, number>();
  readonly reports = new MemberReports({
    node: { currentMembers: () => ({ configuration: configurationOf({ voters: this.members }) }) },
    clock: { now: () => this.now },
  });
  readonly deps = {
    keepsHistory: false,
    isQuotaSet: false,
    memberSettings: { of: () => undefined },
    reports: this.reports,
    node: {
      status: () => ({
        id: "n1",
        term,
        unappliedBytes: 0,
        configuration: configurationOf({ voters: this.members }),
        followers: this.members.map((id) => ({
          id,
          lastContactMs: this.now - this.heardAt.get(id),
        })),
      }),
      submit: (commands: readonly Uint8Array[]) => {
        for (const command of commands) this.store.apply(command, 1);
      },
    },
    store: this.store,
    timeouts: { absenceMs: SILENCE_MS, silenceMs: 10_000, requestMs: 5_000 },
    clock: { now: () => this.now as Millis, after: () => () => {}, defer: () => {} },
  };
  keeper = new QuotaManager(this.deps);

  constructor(format = FORMAT) {
    if (format > 1) this.store.apply(encodeCommand({ type: "format", format }), 1);
  }

  report(capacities: readonly (Quota | null)[], at: Term = term): Quota {
    const responses = capacities.map((each, i) => ({ id: `n${i + 1}` as NodeId, capacity: each }));
    for (const response of responses)
      if (response.capacity) this.heardAt.set(response.id, this.now);
    this.reports.noteCapacities(at, responses);
    this.keeper.update(at, responses);
    return this.store.quota;
  }
}

test("the quota tracks the smallest capacity of all members", () => {
  const fixture = new Fixture();
  expect(fixture.report([NO_QUOTA, NO_QUOTA, NO_QUOTA])).toBe(NO_QUOTA);
  expect(fixture.report([capacity(9), capacity(5), capacity(7)])).toEqual(capacity(5));
  const { commands } = fixture.store;
  expect(fixture.report([capacity(9), capacity(5), capacity(7)])).toEqual(capacity(5));
  expect(fixture.store.commands).toBe(commands);
  expect(fixture.report([capacity(9), capacity(8), capacity(7)])).toEqual(capacity(7));
});

describe("low disks", () => {
  const [ok, low] = [capacity(9), capacity(9, true)];

  test.each([
    ["a follower", [ok, low, ok], false],
    ["the leader", [low, ok, ok], false],
    ["two of three members", [low, low, ok], true],
    ["a follower, beside a silent one", [ok, low, null], true],
    ["the leader, beside a silent follower", [low, ok, null], true],
  ])("a low disk of %s stops writes only without a quorum", (_, capacities, isLow) => {
    const fixture = new Fixture();
    expect(fixture.report(capacities).isDiskLow).toBe(isLow);
  });

  test("a member's space counts until it is unreachable", () => {
    const fixture = new Fixture();
    fixture.report([ok, low, ok]);
    expect(fixture.report([ok, low, null]).isDiskLow).toBe(false);
    fixture.now = 10_000;
    expect(fixture.report([ok, low, null]).isDiskLow).toBe(true);
  });

  test("a member's space counts while only its heartbeats cross a congested link", () => {
    const fixture = new Fixture();
    fixture.report([ok, low, ok]);
    fixture.now = 20_000;
    fixture.heardAt.set("n3", fixture.now);
    expect(fixture.report([ok, low, null]).isDiskLow).toBe(false);
  });
});

test("an unresponsive member's last reported capacity stays in effect for one minute", () => {
  const fixture = new Fixture();
  fixture.report([capacity(9), capacity(5, true), capacity(7)]);
  fixture.now = SILENCE_MS - 1;
  expect(fixture.report([capacity(9), null, capacity(7)])).toEqual(capacity(5));
  fixture.now = SILENCE_MS;
  expect(fixture.report([capacity(9), null, capacity(7)])).toEqual(capacity(7));
});

test("the quota is unchanged if no member responds", () => {
  const fixture = new Fixture();
  fixture.report([capacity(9), capacity(5), capacity(7)]);
  fixture.now = 2 * SILENCE_MS;
  expect(fixture.report([null, null, null])).toEqual(capacity(5));
});

test("a new leader does not raise the quota until all members have responded", () => {
  const fixture = new Fixture();
  fixture.store.apply(encodeCommand({ type: "quota", ...capacity(5) }), 1);
  fixture.now = 2 * SILENCE_MS;
  expect(fixture.report([capacity(9), null, capacity(7)])).toEqual(capacity(5));
  expect(fixture.report([capacity(9), capacity(8), capacity(7)])).toEqual(capacity(7));
  // The next leader does not know the capacities that this one collected.
  expect(fixture.report([capacity(9), null, capacity(9)], 4 as Term)).toEqual(capacity(7));
  expect(fixture.report([capacity(9), null, capacity(6)], 4 as Term)).toEqual(capacity(6));
});

test("the first leader of a restored cluster leaves the quota to the first round", () => {
  const fixture = new Fixture();
  fixture.store.apply(encodeCommand(put("k", "x".repeat(10_000))), 1);
  fixture.keeper.begin(capacity(5_000));
  expect(fixture.store.quota).toBe(NO_QUOTA);
});

test("keepsHistory follows the leader's setting", () => {
  const fixture = new Fixture();
  const all = [capacity(9), capacity(9), capacity(9)];
  fixture.keeper = new QuotaManager({ ...fixture.deps, keepsHistory: true });
  expect(fixture.report(all)).toEqual({ ...capacity(9), keepsHistory: true });
  fixture.keeper = new QuotaManager(fixture.deps);
  expect(fixture.report(all)).toEqual(capacity(9));
});

test("a leader sets no quota while it replays a log of an older format", () => {
  const fixture = new Fixture(1);
  fixture.report([capacity(9), capacity(9), capacity(9)]);
  expect(fixture.store.commands).toBe(0);
});

describe("an upgraded cluster whose data exceeds the default quota", () => {
  const all = (bytes: number) => [capacity(bytes), capacity(bytes), capacity(bytes)];
  const INHERITED = { ...capacity(15_000), isInherited: true };

  /** A cluster that already holds 10,000 bytes. */
  function upgraded(): Fixture {
    const fixture = new Fixture(1);
    fixture.store.apply(encodeCommand(put("k", "x".repeat(10_000 - 129))), 1);
    fixture.store.apply(encodeCommand({ type: "format", format: FORMAT }), 1);
    expect(fixture.report(all(5_000))).toEqual(INHERITED);
    return fixture;
  }

  test("accepts writes, and keeps its higher quota across a snapshot and a leader change", () => {
    const fixture = upgraded();
    expect(fixture.store.apply(encodeCommand(put("more", "x".repeat(4_000))), 1).ok).toBe(true);
    restore(fixture.store, chunksOf(fixture.store));
    fixture.keeper = new QuotaManager(fixture.deps);
    const { commands } = fixture.store;
    expect(fixture.report([capacity(5_000), null, null], 4 as Term)).toEqual(INHERITED);
    expect(fixture.report(all(5_000), 4 as Term)).toEqual(INHERITED);
    expect(fixture.store.commands).toBe(commands);
  });

  test("switches permanently to the default quota once its data fits", () => {
    const fixture = upgraded();
    fixture.store.apply(encodeCommand(del("k")), 1);
    expect(fixture.report(all(5_000))).toEqual(capacity(5_000));
    fixture.store.apply(encodeCommand(put("k", "x".repeat(4_800))), 1);
    expect(fixture.report(all(5_000))).toEqual(capacity(5_000));
  });

  test("adopts a larger member capacity, or a quota that the operator sets", () => {
    expect(upgraded().report(all(16_000))).toEqual(capacity(16_000));
    const fixture = upgraded();
    fixture.keeper = new QuotaManager({ ...fixture.deps, isQuotaSet: true });
    expect(fixture.report(all(5_000))).toEqual(capacity(5_000));
  });
});

test("a quota set by etcd's flag uses etcd's accounting", () => {
  const fixture = new Fixture();
  const capacities = [capacity(9), capacity(9), capacity(9)];
  fixture.keeper = new QuotaManager({ ...fixture.deps, isQuotaSet: true, countsLikeEtcd: true });
  expect(fixture.report(capacities)).toEqual({ ...capacity(9), countsLikeEtcd: true });
  const memberSettings = { of: () => ({ quota: { bytes: 9, countsLikeEtcd: false } }) };
  fixture.keeper = new QuotaManager({ ...fixture.deps, memberSettings });
  expect(fixture.report(capacities)).toEqual(capacity(9));
});
