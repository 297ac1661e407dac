/** One member's small quota stops the growth of the data, and never trims the history. */
import { describe, expect, test } from "vitest";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { NodeId, Term } from "../../../src/core/raft/types.ts";
import { MemberReports } from "../../../src/service/reports/member-reports.ts";
import { QuotaManager } from "../../../src/service/space/quota-manager.ts";
import { del, put } from "../../core/kv/fixtures.ts";

const LARGE = 1_000_000;
/** The data and the history of a new `Cluster` fit into this quota. */
const MEDIUM = 100_000;
const SMALL = 20_000;
const IDS = ["n1", "n2", "n3"] as NodeId[];

/** The store of a cluster that n1 leads, with about 30 kB of data and as much history. */
class Cluster {
  readonly store = new KvStore();
  readonly warnings: string[] = [];
  /** The members whose quota was set through etcd's flag. */
  etcdMembers: readonly string[] = [];
  unappliedBytes = 0;
  #capacities: readonly (number | null)[] = [];
  #term = 0;
  #now = 0;
  #manager!: QuotaManager;
  readonly #reports = new MemberReports({
    node: { currentMembers: () => ({ configuration: configurationOf({ voters: IDS }) }) },
    clock: { now: () => this.#now },
  });

  constructor({ keepsHistory = false, format = FORMAT } = {}) {
    this.apply({ type: "format", format });
    this.elect({ keepsHistory });
    this.report(LARGE, LARGE, LARGE);
    for (let at = 0; at < 60; at++) this.put(`k${at % 30}`);
  }

  elect(settings = {}): void {
    this.#term += 1;
    const configuration = configurationOf({ voters: IDS });
    this.#manager = new QuotaManager({
      keepsHistory: false,
      isQuotaSet: true,
      node: {
        status: () => ({ id: "n1", configuration, unappliedBytes: this.unappliedBytes }),
        submit: ([command]) => this.store.apply(command, 1),
      },
      store: this.store,
      reports: this.#reports,
      memberSettings: {
        of: (id) => {
          const bytes = this.#capacities[IDS.indexOf(id)];
          const countsLikeEtcd = this.etcdMembers.includes(id);
          return { quota: { bytes, source: "set by --quota-bytes", countsLikeEtcd } };
        },
      },
      warn: (line) => this.warnings.push(line),
      timeouts: { absenceMs: 60_000, silenceMs: 10_000, requestMs: 5_000 },
      clock: { now: () => this.#now },
      ...settings,
    });
  }

  /** Runs a few rounds. A command follows each, because only the next command trims. */
  report(...capacities: readonly (number | null)[]): void {
    this.#capacities = capacities;
    const responses = capacities.map((bytes, at) => ({
      id: IDS[at],
      capacity: bytes === null ? null : { bytes, isDiskLow: false },
    }));
    for (let round = 0; round < 3; round++) {
      this.#reports.noteCapacities(this.#term as Term, responses);
      this.#manager.update(this.#term as Term, responses);
      this.apply(del("absent"));
    }
  }

  /** Reports the capacities for so long that the leader stops counting the silent members. */
  reportAfterAbsence(...capacities: readonly (number | null)[]): void {
    this.report(...capacities);
    this.#now += 60_000;
    this.report(...capacities);
  }

  /** Overwrites the keys until the history is larger than `MEDIUM`, if the quota allows that. */
  churn(): void {
    for (let at = 0; at < 300; at++) this.put(`k${at % 30}`);
  }

  apply(command): boolean {
    return this.store.apply(encodeCommand(command), 1).ok;
  }

  put(key: string, bytes = 870): boolean {
    return this.apply(put(key, "x".repeat(bytes)));
  }
}

describe.each([
  ["by age", { keepsHistory: false }],
  ["until it is compacted", { keepsHistory: true }],
])("with history that is kept %s", (_, options) => {
  test.each([4_096, 20_000, 29_000, 31_000, 45_000, 59_000])(
    "a quota of %i bytes on one member refuses growth until it is corrected, and trims nothing",
    (bytes) => {
      for (const small of [0, 2]) {
        const cluster = new Cluster(options);
        cluster.report(...IDS.map((_id, at) => (at === small ? bytes : LARGE)));
        expect([cluster.put("new"), cluster.put("k1")]).toEqual([false, false]);
        expect(cluster.apply(del("k2"))).toBe(true);
        cluster.report(LARGE, LARGE, LARGE);
        expect(cluster.put("new")).toBe(true);
        expect(cluster.store.compactRevision).toBe(0);
        expect(cluster.store.quota.bytes).toBe(LARGE);
        expect(cluster.store.quota.keepsHistory ?? false).toBe(options.keepsHistory);
      }
    },
  );

  test("a smaller quota applies at once if the data and the history fit", () => {
    const cluster = new Cluster(options);
    cluster.report(LARGE, 200_000, LARGE);
    expect([cluster.store.quota.bytes, cluster.put("new")]).toEqual([200_000, true]);
    expect(cluster.warnings).toEqual([]);
  });

  test("a smaller quota applies once all members have it", () => {
    const cluster = new Cluster(options);
    cluster.report(SMALL, SMALL, LARGE);
    expect(cluster.store.compactRevision).toBe(0);
    cluster.report(SMALL, SMALL, SMALL);
    expect(cluster.store.quota.bytes).toBe(SMALL);
    expect(cluster.store.compactRevision).toBeGreaterThan(0);
  });

  test("a smaller quota applies once a compaction has made room", () => {
    const cluster = new Cluster(options);
    cluster.report(LARGE, 45_000, LARGE);
    cluster.apply({ type: "compact", revision: cluster.store.revision });
    cluster.report(LARGE, 45_000, LARGE);
    expect([cluster.store.quota.bytes, cluster.put("new")]).toEqual([45_000, true]);
  });

  test("renewals cannot raise a held quota, so the last resort still compacts", () => {
    const cluster = new Cluster(options);
    const renewal = { ...put("lock", "x".repeat(870)), lease: { kind: "ttl", ttlMs: 60_000 } };
    cluster.apply(renewal);
    cluster.report(LARGE, SMALL, LARGE);
    const held = cluster.store.quota.bytes;
    for (let count = 0; count < 200; count++) {
      expect(cluster.apply(renewal)).toBe(true);
      cluster.report(LARGE, SMALL, LARGE);
      expect(cluster.store.usedBytes).toBeLessThanOrEqual(2 * held);
    }
    expect(cluster.store.compactRevision).toBeGreaterThan(0);
  });
});

test("the leader names the member and its setting once", () => {
  const cluster = new Cluster();
  cluster.report(LARGE, LARGE, SMALL);
  expect(cluster.warnings).toEqual([expect.stringMatching(/n3 .*20000 bytes, set by --quota-b/)]);
  expect(cluster.warnings[0]).toContain("quorate compact REVISION");
});

test("a new leader keeps a held quota while the small member is silent", () => {
  const cluster = new Cluster();
  cluster.report(LARGE, LARGE, SMALL);
  const held = cluster.store.quota;
  cluster.elect();
  cluster.report(LARGE, LARGE, null);
  expect(cluster.store.quota).toEqual(held);
});

test("a quota that is corrected only in part trims nothing", () => {
  const cluster = new Cluster();
  cluster.report(LARGE, LARGE, SMALL);
  const held = cluster.store.quota.bytes;
  for (let at = 0; at < 30; at++) cluster.apply(del(`k${at}`));
  cluster.report(LARGE, LARGE, held + 1);
  expect([cluster.put("new"), cluster.store.compactRevision]).toEqual([false, 0]);
});

test("writes that are in the log already cannot trim the history", () => {
  const cluster = new Cluster();
  cluster.unappliedBytes = 500_000;
  cluster.report(LARGE, LARGE, 100_000);
  expect(cluster.store.quota.bytes).toBeGreaterThan(550_000);
});

test("members with different small quotas trim only to the largest of them", () => {
  const [same, different] = [new Cluster(), new Cluster()];
  same.report(40_000, 40_000, 40_000);
  different.report(SMALL, 40_000, 40_000);
  expect(same.store.compactRevision).toBeGreaterThan(0);
  expect(different.store.compactRevision).toBe(same.store.compactRevision);
});

test("a member with slightly less memory stops no writes, even if the history is full", () => {
  const cluster = new Cluster();
  cluster.report(60_000, 60_000, 60_000);
  for (let at = 0; at < 100; at++) {
    expect(cluster.put("k1")).toBe(true);
    cluster.report(60_000, 60_000, at < 50 ? 60_000 : 58_000);
  }
  expect(cluster.store.quota.bytes).toBe(58_000);
});

describe("a member whose smaller quota the cluster has had", () => {
  test.each([
    ["the same quota", MEDIUM, false],
    ["slightly less memory", MEDIUM - 1_000, false],
    ["a quota that is raised in part", 1.5 * MEDIUM, false],
    ["the same quota, under a new leader", MEDIUM, true],
  ])("stops no writes when it returns with %s", (_, bytes, wasLeader) => {
    const cluster = new Cluster();
    cluster.report(LARGE, LARGE, MEDIUM);
    if (wasLeader) cluster.elect();
    cluster.reportAfterAbsence(LARGE, LARGE, null);
    expect(cluster.store.quota.bytes).toBe(LARGE);
    cluster.churn();
    cluster.report(LARGE, LARGE, bytes);
    expect(cluster.store.quota.bytes).toBeLessThanOrEqual(Math.max(bytes, MEDIUM));
    expect([cluster.put("new"), cluster.warnings]).toEqual([true, []]);
  });

  test("stops no writes when it restarts with slightly less memory", () => {
    const cluster = new Cluster();
    cluster.report(33_000, 33_000, 33_000);
    cluster.churn();
    cluster.report(LARGE, LARGE, 33_000);
    cluster.report(LARGE, LARGE, 32_900);
    expect([cluster.put("new"), cluster.warnings]).toEqual([true, []]);
  });

  test.each([
    ["with a much smaller quota", MEDIUM / 2, 0],
    ["to data that no longer fits", MEDIUM, MEDIUM],
  ])("trims nothing when it returns %s", (_, bytes, addedBytes) => {
    const cluster = new Cluster();
    cluster.report(LARGE, LARGE, MEDIUM);
    cluster.reportAfterAbsence(LARGE, LARGE, null);
    cluster.churn();
    cluster.put("added", addedBytes);
    cluster.report(LARGE, LARGE, bytes);
    expect([cluster.put("new"), cluster.store.compactRevision]).toEqual([false, 0]);
  });

  test("trims nothing when it goes back to that quota after a larger one", () => {
    const cluster = new Cluster();
    cluster.report(LARGE, LARGE, MEDIUM);
    cluster.reportAfterAbsence(LARGE, null, LARGE);
    cluster.churn();
    cluster.report(LARGE, null, MEDIUM);
    expect([cluster.put("new"), cluster.store.compactRevision]).toEqual([false, 0]);
  });

  test("does not let another member's quota trim the history", () => {
    const cluster = new Cluster();
    cluster.report(LARGE, LARGE, MEDIUM);
    cluster.reportAfterAbsence(LARGE, LARGE, null);
    cluster.churn();
    cluster.report(LARGE, MEDIUM, null);
    expect([cluster.put("new"), cluster.store.compactRevision]).toEqual([false, 0]);
  });
});

test("a member whose quota was held trims nothing when it returns", () => {
  const cluster = new Cluster();
  cluster.churn();
  cluster.report(LARGE, LARGE, MEDIUM);
  cluster.elect();
  cluster.reportAfterAbsence(LARGE, LARGE, null);
  expect(cluster.put("new")).toBe(true);
  cluster.report(LARGE, LARGE, MEDIUM);
  expect([cluster.put("new"), cluster.store.compactRevision]).toEqual([false, 0]);
});

test.each([
  ["a larger quota", LARGE],
  ["the same number of bytes", 120_000],
])("a leader without etcd's flag, and with %s, keeps etcd's unit", (_, leaderBytes) => {
  const cluster = new Cluster({ keepsHistory: true });
  cluster.etcdMembers = ["n2", "n3"];
  cluster.elect({ keepsHistory: true });
  for (let at = 0; at < 1_400; at++) cluster.put(`${at}`, 1);
  cluster.report(leaderBytes, 120_000, 120_000);
  expect([cluster.put("new"), cluster.store.compactRevision]).toEqual([true, 0]);
});
