/** Computing the free and total disk space from the result of statfs. */
import fs, { type StatsFs } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { expect, onTestFinished, test, vi } from "vitest";
import { diskSpaceOf } from "../../../src/core/storage/files.nodejs.ts";

test.for([
  ["fragment size, as virtiofs requires", { bsize: 1_048_576, frsize: 4_096 }],
  ["block size if Node.js reports no fragment size", { bsize: 4_096 }],
] as const)("free disk space is computed from the %s", ([, sizes]) => {
  const stats = { ...sizes, blocks: 10, bavail: 2, files: 0, ffree: 0 } as StatsFs;
  const statfs = vi.spyOn(fs, "statfsSync").mockReturnValue(stats);
  syncBuiltinESMExports();
  onTestFinished(() => {
    statfs.mockRestore();
    syncBuiltinESMExports();
  });
  expect(diskSpaceOf(".", null)).toEqual({ free: 8_192, freeOnDisk: 8_192, total: 40_960 });
});
