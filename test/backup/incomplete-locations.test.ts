/** Restores from a location in which a rollback or a wrong clock coincides with a missing file. */
import { readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, test } from "vitest";
import { archiveFolder, parseListing, sealName } from "../../src/backup/layout/archive-format.ts";
import { findTail } from "../../src/backup/layout/archive-survey.ts";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { inProcess } from "../cli/in-process.ts";
import { archive, NOON } from "./sample-archive.ts";
import { firstCluster } from "./sample-timelines.ts";

test("the entries before a new generation are a gap to fill, unless it is a rollback", async () => {
  async function gapBefore(start: { isFork: boolean }) {
    const { target, parts, beginGeneration } = await archive();
    rmSync(parts[9]);
    await beginGeneration(16, start);
    return (await findTail({ target, cluster: "abcd", pause: async () => {} }, null)).gap;
  }
  expect(await gapBefore({ isFork: false })).toMatchObject({ after: { index: 14 }, until: 16 });
  expect(await gapBefore({ isFork: true })).toBeNull();
});

/** The abandoned log ends with revision 4. The new one begins with a backup of revision 2. */
function rolledBack(record = "fork") {
  return firstCluster().rollBack(2, { at: 100, record });
}

describe("a rollback whose backup is unfinished", () => {
  test("makes a restore refuse the abandoned log, even if that is longer", async () => {
    const current = await rolledBack();
    current.write("b3");
    rmSync(current.backup);
    await expect(readStore(current.folder, "latest")).rejects.toThrow(/lacks .* use --to 4/);
  });

  test.for(["fork", "gap"])("never continues the abandoned log (seen as a %s)", async (record) => {
    const current = await rolledBack(record);
    current.write("b3", "b4", "b5");
    rmSync(current.backup);
    await expect(readStore(current.folder, "latest")).rejects.toThrow(/lacks .* use --to 4/);
  });
});

describe("a rollback that has lost its only label, and has no parts", () => {
  async function withoutLabel() {
    const current = await rolledBack();
    const folder = join(current.folder, archiveFolder("aa"));
    const { labels, parts } = await parseListing(readdirSync(folder));
    for (const { name, generation } of [...labels, ...parts])
      if (generation === 2) rmSync(join(folder, name));
    return current;
  }

  test("does not continue its backup with the abandoned log", async () => {
    const { backup } = await withoutLabel();
    await expect(readStore(backup, { revision: 4 })).rejects.toThrow("has only revisions 1 to 2");
  });

  test("makes a restore refuse the abandoned log as the latest state", async () => {
    const { folder } = await withoutLabel();
    await expect(readStore(folder, "latest")).rejects.toThrow(/lacks .* use --to 4/);
  });

  test("leaves the abandoned log in the report of the location", async () => {
    const { folder } = await withoutLabel();
    const report = JSON.parse((await inProcess(["inspect", folder])).stdout);
    expect(report).toMatchObject({ periods: [{ to: { revision: 4 } }] });
  });
});

test("a sealed backup without a label is used, even if it is dated before all others", async () => {
  const errorMs = -3_600_000;
  const { backups, labels, parts, revisionAt } = await archive({
    dateOf: (revision) => (revision === 6 ? errorMs : 0),
  });
  const seal = { at: NOON + 60_000 + errorMs, bytes: statSync(backups[6]).size };
  writeFileSync(join(dirname(labels[6]), sealName({ ...seal, recipients: "none" })), "");
  // Without this part, the older backup does not lead to the later revisions.
  for (const file of [labels[6], parts[5]]) rmSync(file);
  expect([await revisionAt({ revision: 7 }), await revisionAt("latest")]).toEqual([7, 9]);
});
