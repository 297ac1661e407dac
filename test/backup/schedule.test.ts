/** The backup schedule, with failing targets and clock changes. */
import { testJobs } from "../support/jobs.ts";
import { backupSettingsOf, backupSourceOf } from "../../src/server/backup-source.ts";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { NodeComponents } from "../../src/server/components.ts";
import { type BackupTarget, backupName } from "../../src/backup/target.ts";
import { startBackups } from "../../src/backup/schedule.ts";
import type { Config } from "../../src/server/config/config.ts";
import type { Log } from "../../src/server/process/log.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date", "performance", "setInterval", "setImmediate"] });
});
afterEach(() => void vi.useRealTimers());

test("a failed backup is retried even if the wall clock is set back", async () => {
  const list = vi.fn(() => Promise.reject(new Error("it is full")));
  const target = { text: "there", list } as unknown as BackupTarget;
  const log = { warn: vi.fn() } as unknown as Log;
  const config = { backupEvery: "10m", backupLogEvery: "0s" } as Config;
  const parts = {
    self: { cluster: "f0f0" },
    store: { commands: 1 },
    service: {},
    opened: { raft: {} },
  } as unknown as NodeComponents;
  startBackups(backupSourceOf(parts), target, {
    settings: backupSettingsOf(config),
    log,
    jobs: testJobs(),
  });
  await vi.advanceTimersByTimeAsync(61_000);
  expect(list).toHaveBeenCalledTimes(1);
  expect(log.warn).toHaveBeenCalledWith("backup to there failed: it is full; retrying in 300 s");
  vi.setSystemTime(Date.now() - 24 * 3_600_000);
  await vi.advanceTimersByTimeAsync(360_000);
  expect(list).toHaveBeenCalledTimes(2);
});

test("pruning continues past an old backup that cannot be removed", async () => {
  const stored = [0, 1_000, 2_000].map((at) => ({ name: backupName("abcd", at), at, bytes: 1 }));
  const [locked, old] = stored.map(({ name }) => name);
  const remove = vi.fn(async (name: string) => {
    if (name === locked) throw new Error("it is locked");
  });
  const list = async () => stored;
  const target = { text: "there", list, write: async () => {}, remove } as unknown as BackupTarget;
  const parts = {
    // Backups are named by the random cluster id, so those of an earlier cluster at the same
    // addresses are kept.
    self: { id: "n1", cluster: "f0f0" },
    store: { commands: 1, clusterIds: { founding: "f0f0", drawn: "abcd" } },
    leaders: { leader: "n1" },
    opened: { raft: {}, node: { currentMembers: () => ({ configuration: { voters: ["n1"] } }) } },
    service: { backups: { begin: async () => ({ release() {} }) } },
  } as unknown as NodeComponents;
  const warn = vi.fn();
  const log = { warn, info() {} } as unknown as Log;
  const config = { backupEvery: "10m", backupLogEvery: "0s", backupKeep: 1 } as Config;
  startBackups(backupSourceOf(parts), target, {
    settings: backupSettingsOf(config),
    log,
    jobs: testJobs(),
  });
  await vi.advanceTimersByTimeAsync(61_000);
  expect(remove.mock.calls).toEqual([[locked], [old]]);
  expect(warn.mock.calls).toEqual([[`cannot remove the old backup there/${locked}: it is locked`]]);
});

test("a new cluster makes no backup until its cluster id is set", async () => {
  const write = vi.fn(async (_name: string) => {});
  const target = { text: "there", list: async () => [], write } as unknown as BackupTarget;
  const store = { commands: 0, clusterIds: null };
  const parts = {
    self: { id: "n1", cluster: "f0f0", bootstrap: { members: [{ id: "n1" }, { id: "n2" }] } },
    store,
    leaders: { leader: "n1" },
    opened: {
      node: { currentMembers: () => ({ configuration: { voters: ["n1"] } }) },
      raft: { core: { log: { applied: 0, lastIndex: 0 } } },
    },
    service: { backups: { begin: async () => ({ release() {}, replacedBytes: () => 0 }) } },
  } as unknown as NodeComponents;
  const log = { warn: vi.fn(), info() {} } as unknown as Log;
  const config = { backupEvery: "10m", backupLogEvery: "0s", backupKeep: 1 } as Config;
  startBackups(backupSourceOf(parts), target, {
    settings: backupSettingsOf(config),
    log,
    jobs: testJobs(),
  });
  await vi.advanceTimersByTimeAsync(61_000);
  Object.assign(store, { commands: 1, clusterIds: { founding: "f0f0", drawn: "abcd" } });
  await vi.advanceTimersByTimeAsync(60_000);
  expect(log.warn).not.toHaveBeenCalled();
  expect(write.mock.calls.map(([name]) => name)).toEqual([expect.stringMatching(/^quorate-abcd-/)]);
});
