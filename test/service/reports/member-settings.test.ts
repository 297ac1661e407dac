/** What a node learns from the settings that the other members report. */
import { expect, test } from "vitest";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { NodeId, Term } from "../../../src/core/raft/types.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { PeerCallError } from "../../../src/net/peer/sending/peer-link.ts";
import { configFrom } from "../../../src/server/config/config.ts";
import { sharedSettingsOf } from "../../../src/server/config/shared-settings.ts";
import { backupRetentions } from "../../../src/service/backup-retention.ts";
import { MemberReports } from "../../../src/service/reports/member-reports.ts";
import { MemberSettings } from "../../../src/service/reports/member-settings.ts";

const GIB = 1024 ** 3;
const IDS = ["n1", "n2", "n3"] as NodeId[];

function settingsOf(
  given: Record<string, string> = {},
  { diskBytes = 64 * GIB, isEtcd = false } = {},
) {
  const raw = (key: string) => (key in given ? { text: given[key], where: key } : null);
  return sharedSettingsOf(configFrom(raw, { quotaCountsLikeEtcd: isEtcd }), diskBytes);
}

/** The view of n1. n2 has the same settings, and n3 responds with `third`. */
function viewOf(own, third: object | Promise<never>) {
  const store = new KvStore();
  store.apply(encodeCommand({ type: "format", format: FORMAT }), 1);
  const state = {
    now: 0,
    isDown: false,
    calls: 0,
    warnings: [] as string[],
    timers: [] as (() => void)[],
  };
  const deps = {
    node: { currentMembers: () => ({ configuration: configurationOf({ voters: IDS }) }) },
    store,
    calls: {
      report: async (id) => {
        state.calls += 1;
        if (id === "n3" && state.isDown) throw new PeerCallError(id, "down", { sent: false });
        return id === "n3" ? third : { settings: own };
      },
    },
    leaders: { self: IDS[0] },
    clock: {
      now: () => state.now,
      after: (_ms, run) => {
        state.timers.push(run);
        return () => {};
      },
    },
    timeouts: { peerMs: 1_000, absenceMs: 60_000 },
    sharedSettings: () => own,
    warn: (line) => state.warnings.push(line),
  };
  const reports = new MemberReports(deps);
  const settings = new MemberSettings({ ...deps, reports });
  const poll = async (term = 1) => {
    state.now += 5_000;
    const capacity = { bytes: own.quota.bytes, isDiskLow: false };
    settings.onRound(
      term as Term,
      IDS.map((id) => ({ id, capacity })),
    );
    await new Promise(setImmediate);
  };
  const refuse = async (bytes: number, isDiskLow = false) => {
    store.apply(encodeCommand({ type: "quota", bytes, isDiskLow }), 1);
    return (await settings.explainNoSpace(60_000 as Millis))?.message ?? null;
  };
  return { settings, reports, state, poll, refuse };
}

const BACKUPS = { backupTo: "/backups" };

test.each([
  [{}, { historySeconds: "300" }, "--history-seconds (n1: unset, n2: unset, n3: 300)"],
  [{ autoCompaction: "revision:9" }, { autoCompaction: "revision:5" }, "n3: revision:5)"],
  [BACKUPS, { ...BACKUPS, backupKeep: "1" }, "--backup-keep (n1: 28, n2: 28, n3: 1)"],
  [BACKUPS, { ...BACKUPS, backupEvery: "1m" }, "--backup-every (n1: 21600s, n2: 21600s, n3: 60s)"],
  [BACKUPS, { ...BACKUPS, backupLogEvery: "0" }, "--backup-log-every (n1: 10s, n2: 10s, n3: 0s)"],
])("the leader warns once in a term if %o meets %o", async (own, other, text) => {
  const { poll, state } = viewOf(settingsOf(own), { settings: settingsOf(other) });
  await poll();
  await poll();
  expect(state.warnings).toEqual([expect.stringContaining(text)]);
  await poll(2);
  expect(state.warnings).toHaveLength(2);
});

test.each([
  [
    "the same interval in another unit",
    { settings: settingsOf({ ...BACKUPS, backupEvery: "360m" }) },
  ],
  ["a member that makes no backups", { settings: settingsOf({ backupKeep: "1" }) }],
])("the leader does not warn of %s", async (_, report) => {
  const { poll, state } = viewOf(settingsOf(BACKUPS), report);
  await poll();
  expect([state.calls, state.warnings]).toEqual([2, []]);
});

test("a leader limits the history by the largest disk, and not before it has asked", async () => {
  const { settings, poll } = viewOf(settingsOf({}, { diskBytes: GIB }), { settings: settingsOf() });
  expect(settings.largestLimits(1 as Term).historyBytes).toBe(Number.MAX_SAFE_INTEGER);
  await poll();
  expect(settings.largestLimits(1 as Term).historyBytes).toBe(8 * GIB);
});

test.each([
  [{}, { historySeconds: "3600" }, 3_600, true],
  [{ historySeconds: "3600" }, { historySeconds: "1" }, 3_600, false],
  [{ historySeconds: "1" }, {}, 300, true],
  [{ historySeconds: "9" }, { historySeconds: "0" }, 9, false],
  [{ historySeconds: "9" }, { autoCompaction: "periodic:8h" }, 9, false],
])("a leader with %o beside %o keeps %i s of history", async (own, other, seconds, isSmallKept) => {
  const { settings, poll } = viewOf(settingsOf(own), { settings: settingsOf(other) });
  await poll();
  expect(settings.largestLimits(1 as Term)).toMatchObject({
    ageMs: 1_000 * seconds,
    keepsSmallHistory: isSmallKept,
  });
});

const MONTH = { settings: settingsOf({ historySeconds: "30d" }) };

test("a leader waits a limited time for a member that has never reported", async () => {
  const { settings, state, poll } = viewOf(settingsOf(), MONTH);
  state.isDown = true;
  for (let left = 12; left > 0; left--) {
    await poll();
    expect(settings.largestLimits(1 as Term)).toMatchObject({
      ageMs: Number.MAX_SAFE_INTEGER,
      historyBytes: 8 * GIB,
    });
  }
  await poll();
  expect(settings.largestLimits(1 as Term).ageMs).toBe(300_000);
});

test("a new leader keeps the history of a member that is down, by its last report", async () => {
  const { settings, reports, state, poll } = viewOf(settingsOf(), MONTH);
  await reports.refresh().done;
  state.isDown = true;
  for (let left = 20; left > 0; left--) await poll();
  expect(settings.largestLimits(1 as Term).ageMs).toBe(30 * 86_400_000);
});

const helloOfThird = (start: number) => ({ from: IDS[2], incarnation: "a", start });

test("a node fetches the report of a member once after each of its starts", async () => {
  const third = { settings: settingsOf() };
  const { settings, reports, state, poll } = viewOf(settingsOf(), third);
  for (const start of [1, 1, 1]) await reports.onHello(helloOfThird(start));
  third.settings = MONTH.settings;
  for (const start of [2, 2, 2]) await reports.onHello(helloOfThird(start));
  expect(state.calls).toBe(2);
  state.isDown = true;
  await poll();
  expect(settings.largestLimits(1 as Term).ageMs).toBe(30 * 86_400_000);
});

test("a leader waits a limited time for the report of a member that has restarted", async () => {
  const { settings, reports, state, poll } = viewOf(settingsOf(), MONTH);
  await reports.onHello(helloOfThird(1));
  await poll();
  state.isDown = true;
  await reports.onHello(helloOfThird(2));
  expect(settings.largestLimits(1 as Term).ageMs).toBe(Number.MAX_SAFE_INTEGER);
  state.now += 60_000;
  expect(settings.largestLimits(1 as Term).ageMs).toBe(30 * 86_400_000);
});

test("the reports tell which backups each member keeps", () => {
  const members = [
    { ...BACKUPS, backupKeep: "2", backupEvery: "90s" },
    { ...BACKUPS, backupLogEvery: "0" },
    { backupKeep: "99" },
  ];
  expect(backupRetentions(members.map((each) => settingsOf(each)))).toEqual([
    { keep: 2, periodMs: 180_000 },
    { keep: 28, periodMs: 0 },
  ]);
});

const LARGE = settingsOf({ quotaBytes: "1GiB" });

test.each([
  [settingsOf({ quotaBytes: "8192" }), "(8192 bytes, set by --quota-bytes)"],
  [settingsOf({ quotaBytes: "8192" }, { isEtcd: true }), "set by --quota-backend-bytes)"],
  [settingsOf({ diskQuotaBytes: "16MiB" }, { diskBytes: 2 ** 24 }), "for its --disk-quota-bytes)"],
])("a refusal names the small member and its setting (%#)", async (settings, text) => {
  const message = await viewOf(LARGE, { settings }).refuse(settings.quota.bytes);
  expect(message).toContain("n3 has a smaller quota");
  expect(message).toContain(text);
});

test("a refusal names no member if all have the same quota, or if the disks are low", async () => {
  expect(await viewOf(LARGE, { settings: LARGE }).refuse(GIB)).toBeNull();
  const settings = settingsOf({ quotaBytes: "8192" });
  expect(await viewOf(LARGE, { settings }).refuse(8_192, true)).toBeNull();
});

test("a burst of refusals asks each member once, and does not wait for a frozen one", async () => {
  const { refuse, state } = viewOf(LARGE, new Promise<never>(() => {}));
  const refusals = Array.from({ length: 100 }, () => refuse(GIB));
  for (const run of state.timers) run();
  expect(new Set(await Promise.all(refusals))).toEqual(new Set([null]));
  expect(state.calls).toBe(2);
});
