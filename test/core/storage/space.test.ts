/** Computing the free and total disk space from the result of statfs. */
import fs, { type StatsFs } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { expect, onTestFinished, test, vi } from "vitest";
import { diskSpaceOf } from "../../../src/core/storage/files.nodejs.ts";

function reportSpace(stats: Partial<StatsFs>): void {
  const statfs = vi.spyOn(fs, "statfsSync").mockReturnValue(stats);
  syncBuiltinESMExports();
  onTestFinished(() => {
    statfs.mockRestore();
    syncBuiltinESMExports();
  });
}

test.for([
  ["fragment size, as virtiofs requires", { bsize: 1_048_576, frsize: 4_096 }],
  ["block size if Node.js reports no fragment size", { bsize: 4_096 }],
] as const)("free disk space is computed from the %s", ([, sizes]) => {
  reportSpace({ ...sizes, blocks: 10, bavail: 2, files: 0, ffree: 0 });
  expect(diskSpaceOf(".", null)).toEqual({ free: 8_192, freeOnDisk: 8_192, total: 40_960 });
});

test.for([
  { bsize: 4_096, blocks: 0 },
  { bsize: 0, blocks: 10 },
])("a size of 0 is unknown, and only the directory's quota limits it: %o", (sizes) => {
  reportSpace({ ...sizes, bavail: 0, files: 0, ffree: 0 });
  expect(diskSpaceOf(".", null)).toMatchObject({ isUnknown: true, free: 2 ** 50, total: 2 ** 50 });
  expect(diskSpaceOf(import.meta.dirname, 1e9)).toMatchObject({ isUnknown: true, total: 1e9 });
});
