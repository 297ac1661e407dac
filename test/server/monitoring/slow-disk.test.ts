/** When a node warns of its disk, and when the disk counts as slow in the cluster's health. */
import { expect, test } from "vitest";
import { SlowDisk } from "../../../src/server/monitoring/slow-disk.ts";

function diskAfter(syncsMs: readonly number[], electionMs = 500) {
  const lines: string[] = [];
  const disk = new SlowDisk({ warn: (line: string) => void lines.push(line) }, electionMs);
  for (const ms of syncsMs) disk.onSync(0, ms);
  return { disk, lines };
}

test("warnings about slow fsyncs are throttled", () => {
  const { lines } = diskAfter([250, 251, 900]);
  expect(lines).toEqual([expect.stringMatching(/an fsync took 251 ms/)]);
});

test.for([
  { when: "without syncs", syncsMs: [], slowMs: null },
  { when: "after one slow sync", syncsMs: [1, 1, 1, 1, 5_000], slowMs: null },
  { when: "after two slow syncs at the start", syncsMs: [900, 900], slowMs: null },
  { when: "at the threshold", syncsMs: [250, 250, 250, 250, 250], slowMs: null },
  { when: "after three slow syncs", syncsMs: [1, 1, 1, 1, 300, 300, 300], slowMs: 300 },
  { when: "with fast syncs between slow ones", syncsMs: [400, 1, 9_000, 300, 1], slowMs: 300 },
  { when: "after three fast syncs", syncsMs: [300, 300, 300, 300, 300, 1, 1, 1], slowMs: null },
])("the slow sync time is $slowMs $when", ({ syncsMs, slowMs }) => {
  expect(diskAfter(syncsMs).disk.slowSyncMs(0)).toBe(slowMs);
});

test("the threshold grows with the election timeout", () => {
  expect(diskAfter([900, 900, 900], 2_000).disk.slowSyncMs(0)).toBeNull();
});

test("an idle disk stops counting as slow, until its next sync", () => {
  const { disk } = diskAfter([300, 300, 300]);
  expect(disk.slowSyncMs(29_000)).toBe(300);
  expect(disk.slowSyncMs(31_000)).toBeNull();
  disk.onSync(40_000, 300);
  expect(disk.slowSyncMs(40_000)).toBe(300);
});

test("a fast sync does not bring back the slow syncs before an idle time", () => {
  const { disk } = diskAfter([300, 300, 300, 300, 300]);
  disk.onSync(40_000, 1);
  expect(disk.slowSyncMs(40_000)).toBeNull();
});
