/** The limits that a node derives from its memory and disk size. */
import { expect, test } from "vitest";
import { KvStore } from "../../../src/core/kv/store.ts";
import {
  largeQuotaWarning,
  logLimits,
  quotaBytes,
  serviceSettings,
  smallMemoryWarning,
} from "../../../src/server/config/sizing.ts";
import { agesAt, apply, put } from "../../core/kv/fixtures.ts";
import { configWith } from "./configuration.ts";

test("a quota too large for the memory causes a warning that suggests a smaller one", () => {
  const usual = quotaBytes({ quotaBytes: null, diskQuotaBytes: null });
  expect(largeQuotaWarning({ quotaBytes: null })).toBe(null);
  expect(largeQuotaWarning({ quotaBytes: usual })).toBe(null);
  const line = largeQuotaWarning({ quotaBytes: 4 * usual });
  expect(line).toContain(`--quota-bytes ${4 * usual} may be too much`);
  const most = Number(/Use (\d+) or less/.exec(line ?? "")?.[1]);
  expect(Math.round(most / usual)).toBe(2);
  expect(largeQuotaWarning({ quotaBytes: most })).toBe(null);
});

test("the default quota is a quarter of a small disk, and an explicit quota overrides it", () => {
  const diskQuotaBytes = 60_000_000;
  expect(quotaBytes({ quotaBytes: null, diskQuotaBytes })).toBe(15_000_000);
  expect(quotaBytes({ quotaBytes: 20_000_000, diskQuotaBytes })).toBe(20_000_000);
});

test("recent history is kept while under the quota, unless a disk is nearly full", () => {
  const { retention } = serviceSettings({ historySeconds: 300 }, () => 100e9);
  expect(retention.bytesMax).toBeGreaterThanOrEqual(100e9 / 8);
  const store = new KvStore();
  apply(store, put("a", "1"), put("a", "2"), put("a", "3"));
  const due = () =>
    store.compactionDue(agesAt(store, store.clusterTime), { ...retention, scarceBytesMax: 1 });
  expect(due()).toBe(4);
  apply(store, { type: "quota", bytes: 1e9, isDiskLow: false });
  expect(due()).toBe(null);
  apply(store, { type: "quota", bytes: 1e9, isDiskLow: true });
  expect(due()).toBe(4);
});

test("the limits of the history follow the size of the disk", () => {
  let diskBytes = 32e6;
  const { retention } = serviceSettings({ historySeconds: 300 }, () => diskBytes);
  expect(retention).toMatchObject({ bytesMax: 4e6, scarceBytesMax: 1e6 });
  diskBytes = 320e6;
  expect(retention).toMatchObject({ bytesMax: 40e6, scarceBytesMax: 10e6 });
});

test("the limits of the log follow the size of the disk, up to their settings", () => {
  let diskBytes = 32e6;
  const limits = logLimits(
    configWith({ "snapshot-bytes": "5000000", "log-memory-bytes": "30000000" }),
    () => diskBytes,
  );
  expect(limits()).toMatchObject({ bytesMax: 4e6, snapshotBytes: 1e6, segmentBytes: 1e6 });
  diskBytes = 64e6;
  expect(limits()).toMatchObject({ bytesMax: 8e6, snapshotBytes: 2e6, segmentBytes: 2e6 });
  diskBytes = 320e6;
  expect(limits()).toMatchObject({ bytesMax: 30e6, snapshotBytes: 5e6, segmentBytes: 5e6 });
});

test("a batch of the log may take an eighth of the log's memory, and at most 16 MiB", () => {
  const batchBytes = (logBytes: number) =>
    logLimits(configWith({ "log-memory-bytes": String(logBytes) }), () => 1e12)().batchBytes;
  expect([batchBytes(24e6), batchBytes(900e6)]).toEqual([3e6, 16 * 2 ** 20]);
});

test("too little memory causes a warning that names the minimum", () => {
  expect(smallMemoryWarning(2 ** 28)).toBe(null);
  expect(smallMemoryWarning(2 ** 28 - 1)).toMatch(/^255 MiB .* the minimum is 256 MiB$/);
});
