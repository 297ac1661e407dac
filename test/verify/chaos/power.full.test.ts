/** A few power cuts in each mode on real volumes, and tests of the ledger that checks them. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { PowerLedger } from "./power-ledger.ts";
import { runPowerCuts, powerMissing } from "./power-loop.ts";
import { Volume } from "./volume.ts";

const CYCLES = 20;

const missing = await powerMissing();
describe.skipIf(missing !== null)(
  missing === null ? "with real disks" : `skipped: ${missing}`,
  () => {
    test("space freed on a full volume stays free after a power cut", async () => {
      const folder = mkdtempSync(join(tmpdir(), "quorate-volume-"));
      const disk = join(folder, "disk");
      const volume = await Volume.make(disk);
      try {
        await volume.fill();
        execFileSync("sync", ["--file-system", disk]);
        volume.freeSpace();
        await volume.cutPower();
        await volume.restorePower();
        expect(statfsSync(disk).bavail).toBeGreaterThan(0);
      } finally {
        await volume.remove();
        rmSync(folder, { recursive: true });
      }
    });

    test("every acknowledged write survives repeated power cuts", async () => {
      const report = await runPowerCuts({
        cycles: CYCLES,
        seed: process.env["SEED"] ?? "a few",
        only: null,
        onCycle: () => {},
        interrupted: AbortSignal.timeout(240_000),
      });
      expect(report.problems, JSON.stringify(report)).toEqual([]);
      expect(report.cycles).toBe(CYCLES);
      expect(Object.keys(report.modes)).toEqual(["all of three", "one node", "one of three"]);
      expect(report.acknowledged).toBeGreaterThan(CYCLES);
    });
  },
);

describe("the check of reads after a power cut", () => {
  /** A key with "old" acknowledged at 4, "new" at 7, one unknown write and one failed write. */
  function ledger(): PowerLedger {
    const recorded = new PowerLedger();
    recorded.note("k", "old", okResult("old", 4));
    recorded.note("k", "lost on the way", { outcome: "unknown", reason: "ECONNRESET" });
    recorded.note("k", "new", okResult("new", 7));
    recorded.note("k", "refused", { outcome: "failed", reason: "503 NO_LEADER" });
    return recorded;
  }

  test.each([
    ["the last acknowledged write", "new", 7],
    ["a later write of unknown outcome", "lost on the way", 8],
  ])("accepts a read of %s", (_what, value, revision) => {
    expect(ledger().contradictions("k", okResult(value, revision))).toEqual([]);
  });

  test.each([
    ["an overwritten value", "old", 4],
    ["an earlier write of unknown outcome", "lost on the way", 5],
    ["a write that was not applied", "refused", 8],
    ["a value that was never written", "made up", 8],
    ["a different value at the last acknowledged revision", "lost on the way", 7],
    ["a missing key", null, null],
  ])("detects a read of %s", (_what, value, revision) => {
    expect(ledger().contradictions("k", okResult(value, revision))).not.toEqual([]);
  });

  test("detects a store revision that is lower than an acknowledged write of another key", () => {
    expect(ledger().contradictions("other", { ...okResult(null, null), storeRevision: 6 })).toEqual(
      ["the store is at revision 6, but 7 was acknowledged"],
    );
  });

  function okResult(value: string | null, revision: number | null) {
    return { outcome: "ok", version: 1, revision, storeRevision: 9, value, deleted: 0 } as const;
  }
});
